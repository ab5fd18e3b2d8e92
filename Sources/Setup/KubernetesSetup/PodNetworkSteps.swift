import AdminClient
import AdminModel
import Intercept
import Provisioning
import Settings

/// What the pod network adds to a controller or a worker. Planning only reads.
package struct PodNetworkSteps: Sendable {
    /// The same settings as `systemd/pod-network.conf`.
    static let dropIn = """
        # Written by gotunnelctl, for the pod network. It lets the daemon change this machine's routing and firewall rules, and
        # answer from a pod's port below 1024, such as DNS.
        [Service]
        AmbientCapabilities=CAP_NET_ADMIN CAP_NET_BIND_SERVICE
        CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_BIND_SERVICE
        # In a private user namespace the capabilities would not apply to the host's network.
        PrivateUsers=no
        RestrictAddressFamilies=AF_NETLINK

        """

    private static let privileges = Privileges(name: "pod-network", dropIn: Self.dropIn, modules: .podNetwork)
    private static let routesTimeout = Duration.seconds(10)

    private let machine: Machine
    private let role: Role

    package init(_ role: Role, on machine: Machine) {
        self.machine = machine
        self.role = role
    }

    /// kubeadm's `podSubnet`. Empty if it has none, or this is not a control plane node.
    package static func clusterCIDRs(on machine: Machine) async throws -> [String] {
        try await ControlPlane(machine)?.configMap.read().podSubnets.map(\.description) ?? []
    }

    /// Switched off, the daemon keeps its capabilities for one more start, in which it removes its rules.
    package func setUp(isOn: Bool) throws -> ExtraSteps {
        guard isOn else { return ExtraSteps(after: try self.fileRemoval()) }
        var steps = ExtraSteps(before: Self.privileges.grant(to: self.role, on: self.machine))
        // Before kubeadm join there is no Node, and so no route.
        if self.machine.isKubernetesNode {
            steps.after = [.task("route this Node's pods", self.waitForRoutes)]
        }
        return steps
    }

    package func leave() throws -> ExtraSteps { ExtraSteps(after: self.kernelCleanup + (try self.fileRemoval())) }

    /// A daemon removes its rules when it stops, the apiserver's included, but not if it had crashed.
    package var kernelCleanup: [Step] {
        let marker = InterceptMarker(directory: self.machine.stateDirectory(of: self.role))
        let cleanup = Step.task("remove the interception rules") {
            do {
                return try marker.removeRules() ? .done : .unchanged
            } catch {
                return .skipped("\(error); see \"Clean up by hand\" in docs/tasks/remove.md")
            }
        }
        return marker.exists ? [cleanup] : []
    }

    private func fileRemoval() throws -> [Step] { try Self.privileges.revoke(from: self.role, on: self.machine) }

    /// Not an error if none come: the other machines may not have the pod network yet.
    private func waitForRoutes() async throws -> Outcome {
        let admin = AdminClient(socket: self.machine.adminSocket(of: self.role))
        let deadline = ContinuousClock.now + Self.routesTimeout
        while true {
            let routes = try await admin.routes().filter { $0.kind == .podNetwork }
            if routes.contains(where: { $0.state == .ok }) { return .verified }
            guard ContinuousClock.now < deadline else { return .skipped(routes.first?.reason ?? "it has no routes yet") }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
