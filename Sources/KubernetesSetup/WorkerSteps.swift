import AdminClient
import AdminModel
import Glibc
import Identity
import Provisioning
import Settings

/// The Kubernetes part of setting up and removing a worker. Planning only reads.
package enum WorkerSteps {
    static let dropInPath = "/etc/systemd/system/gotunnel-client.service.d/intercept.conf"
    /// The same settings as `systemd/intercept.conf`.
    static let dropIn = """
        # Written by gotunnelctl join. It lets the client change this machine's routing and firewall rules.
        [Service]
        AmbientCapabilities=CAP_NET_ADMIN
        CapabilityBoundingSet=CAP_NET_ADMIN
        # In a private user namespace the capability would not apply to the host's network.
        PrivateUsers=no
        RestrictAddressFamilies=AF_NETLINK

        """

    private static let modulesPath = "/etc/modules-load.d/gotunnel-intercept.conf"
    private static let modules = ["nf_tables", "nft_chain_nat", "nft_ct", "nft_nat", "nft_tproxy"]
    /// Any address that is not loopback gets intercepted. This one (RFC 5737) leads nowhere while the client is stopped.
    private static let placeholderAddress = "192.0.2.1"

    /// - Parameter apiserverHost: the host in the control plane endpoint.
    package static func join(_ machine: Machine, apiserverHost: String?) -> ExtraSteps {
        var before: [Step] = []
        if machine.usesSystemd {
            let list = (["# Written by gotunnelctl join, for interception."] + self.modules).joined(separator: "\n") + "\n"
            before = [
                .file(machine.path(self.dropInPath), contents: self.dropIn, mode: 0o644, ifDifferent: .keep),
                .file(machine.path(self.modulesPath), contents: list, mode: 0o644, ifDifferent: .keep),
                .task("load the kernel modules for interception", self.loadModules),
            ]
        }
        // The name comes from the network and goes into a system file.
        let unresolved = apiserverHost.flatMap { HostName.isValid($0) && !self.resolves($0) ? $0 : nil }
        if let unresolved {
            before.append(.markedLine("\(self.placeholderAddress) \(unresolved)", in: machine.path("/etc/hosts")))
        }
        let wait = Step.wait("connections to the apiserver are intercepted", timeout: .seconds(60)) {
            await self.interceptionObstacle(machine)
        }
        return ExtraSteps(before: before, after: [wait])
    }

    /// Empty on a machine without Kubernetes. The client removes its own firewall rules when it stops.
    package static func leave(_ machine: Machine) throws -> ExtraSteps {
        var steps = ExtraSteps()
        if try machine.text(at: self.modulesPath) != nil { steps.after.append(.remove(machine.path(self.modulesPath))) }
        if try machine.text(at: self.dropInPath) == self.dropIn { steps.after.append(.remove(machine.path(self.dropInPath))) }
        if !steps.after.isEmpty, try machine.text(at: "/etc/kubernetes/kubelet.conf") != nil {
            let details =
                "This machine is still a Kubernetes node, and will lose its apiserver. Drain it and run kubeadm reset first."
            steps.first.append(.confirm(question: "Leave anyway?", details: details))
        }
        steps.before.append(.markedLine(nil, in: machine.path("/etc/hosts")))
        return steps
    }

    /// Not an error if it fails: the modules may be built in, and the client names any that is really missing.
    private static func loadModules() async -> Outcome {
        let missing = self.modules.filter { access("/sys/module/\($0)", F_OK) != 0 }
        guard !missing.isEmpty else { return .unchanged }
        let result = try? await Subprocess.run(["modprobe", "--all"] + missing)
        return result?.succeeded == true ? .done : .skipped("modprobe failed; they may be built into the kernel")
    }

    private static func resolves(_ host: String) -> Bool {
        var addresses: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, nil, &addresses) == 0 else { return false }
        freeaddrinfo(addresses)
        return true
    }

    private static func interceptionObstacle(_ machine: Machine) async -> String? {
        do {
            let routes = try await AdminClient(socket: machine.adminSocket(of: .client)).routes()
            return routes.contains { $0.kind == .intercept && $0.state == .ok }
                ? nil : "no server has sent the apiserver's addresses"
        } catch {
            return "\(error)"
        }
    }
}
