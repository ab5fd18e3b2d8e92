import AdminClient
import AdminModel
import Kubernetes
import Provisioning
import Settings
import Support

/// Connects a kubeadm apiserver to the server's egress socket, and disconnects it. Planning only reads.
enum EgressSteps {
    /// Changes to the cluster, and how they are described to the operator.
    struct Removal {
        var changes: [String]
        var steps: [Step]
    }

    private static let socketUnit = "gotunnel-server-egress.socket"

    /// - Parameter pinsCoreDNS: false if pods on workers can be reached without the selector.
    static func setUp(_ plane: ControlPlane, pinsCoreDNS mayPin: Bool) async throws -> ExtraSteps {
        guard plane.selector != .foreign else { throw self.foreignSelector(plane.selectorPath) }
        let includesSelector = plane.selectorPath == EgressSelector.path
        let manifest = try plane.manifest.addingEgress(includingSelector: includesSelector)
        let configuration = try await plane.configMap.read()
        let pinsCoreDNS = mayPin ? try await plane.coreDNS.needsPinning() : false

        var changes = plane.describeRestart(with: manifest, backup: ControlPlane.originalManifest)
        changes += self.sideEffects(ofNamesIn: plane.manifest)
        changes += ControlPlane.describe(
            "Once every controller is set up, \(ClusterConfiguration.title) changes, so that kubeadm keeps this.",
            from: configuration, to: try configuration.addingEgress(includingSelector: includesSelector))
        if pinsCoreDNS { changes.append("CoreDNS is restricted to the controllers, so that it depends on no worker's link.") }

        var after: [Step] = [
            .wait("the server can route the apiserver's connections", timeout: .seconds(90)) {
                await self.routingObstacle(plane.machine)
            },
            plane.restartStep(with: manifest, backup: ControlPlane.originalManifest),
            .task("reach a kubelet through the apiserver") {
                await KubeletCheck(plane.kubectl).failure().map(Outcome.skipped) ?? .unchanged
            },
            .task("update \(ClusterConfiguration.title)") { try await self.persist(plane, includingSelector: includesSelector) },
        ]
        if pinsCoreDNS { after.append(.task("restrict CoreDNS to the controllers") { try await plane.coreDNS.setPinned(true) }) }
        return ExtraSteps(
            first: ControlPlane.confirmation(changes),
            before: (includesSelector ? [self.selectorFile(plane.machine)] : []) + [.enable([self.socketUnit])],
            after: after)
    }

    /// For a machine that is yet to become a control plane node.
    static func prepare(_ machine: Machine) throws -> ExtraSteps {
        guard EgressSelector(path: EgressSelector.path, text: try machine.text(at: EgressSelector.path)) != .foreign else {
            throw self.foreignSelector(EgressSelector.path)
        }
        let reminder = "this is no control plane node yet; run kubeadm join --control-plane, then gotunnelctl kubernetes-sync"
        return ExtraSteps(
            before: [self.selectorFile(machine), .enable([self.socketUnit])],
            after: [.task("update \(ApiserverManifest.title)") { .skipped(reminder) }])
    }

    /// For `--no-egress`. It all comes first, because the apiserver needs the socket until it has been restored.
    static func switchOff(on machine: Machine) async throws -> ExtraSteps {
        guard let plane = try ControlPlane(machine) else { return ExtraSteps(first: try self.fileRemoval(on: machine)) }
        if plane.manifest.mountsSocket { try await self.checkNodeNetwork(on: machine) }
        let removal = try await self.removal(from: plane, backup: "kube-apiserver.with-egress.yaml", unpinsCoreDNS: true)
        return ExtraSteps(first: ControlPlane.confirmation(removal.changes) + removal.steps + (try self.fileRemoval(on: machine)))
    }

    /// - Parameter warning: follows the announcement of the change to kubeadm's configuration.
    static func removal(
        from plane: ControlPlane, backup: String, unpinsCoreDNS: Bool, warning: String = ""
    ) async throws -> Removal {
        guard plane.selector != .shared || plane.manifest.flag(ApiserverFlags.selector) == nil else {
            throw SetupError(
                .configuration,
                "your egress selector \(plane.selectorPath) sends \"cluster\" to gotunnel; change that, then repeat this command")
        }
        let original = try plane.machine.readWorkFile(ControlPlane.originalManifest).flatMap { try? ApiserverManifest($0) }
        let includesSelector = plane.selector == .own
        let addressTypes = original?.flag(ApiserverFlags.addressTypes)
        let manifest = try plane.manifest.removingEgress(includingSelector: includesSelector, addressTypes: addressTypes)
        let revert: @Sendable (ClusterConfiguration) throws -> ClusterConfiguration = {
            try $0.removingEgress(includingSelector: includesSelector, addressTypes: addressTypes)
        }
        let configuration = try await plane.configMap.read()
        var changes = plane.describeRestart(with: manifest, backup: backup)
        changes += ControlPlane.describe(
            "kubeadm's configuration in \(ClusterConfiguration.title) changes.\(warning)", from: configuration,
            to: try revert(configuration))
        var steps = [
            plane.restartStep(with: manifest, backup: backup),
            .task("update \(ClusterConfiguration.title)") { try await plane.configMap.update(revert) },
        ]
        if unpinsCoreDNS, try await plane.coreDNS.isPinned() {
            changes.append("CoreDNS's placement is restored.")
            steps.append(.task("restore CoreDNS's placement") { try await plane.coreDNS.setPinned(false) })
        }
        return Removal(changes: changes, steps: steps)
    }

    static func fileRemoval(on machine: Machine) throws -> [Step] {
        let isOwn = EgressSelector(path: EgressSelector.path, text: try machine.text(at: EgressSelector.path)) == .own
        return (isOwn ? [.remove(machine.path(EgressSelector.path))] : []) + [.disable([self.socketUnit])]
    }

    private static func checkNodeNetwork(on machine: Machine) async throws {
        // A server that does not answer counts as one whose node network is down.
        let admin = AdminClient(socket: machine.adminSocket(of: .server))
        guard let status = try? await admin.status(), try status.nodeNetwork().state == .up else {
            throw SetupError(
                .configuration,
                "--no-egress needs a server that already runs with the node network; run this with --node-network alone first")
        }
        let nodes = try await admin.nodeNetworkOverview().needingEgress
        guard !nodes.isEmpty else { return }
        let names = nodes.prefix(5).joined(separator: ", ") + (nodes.count > 5 ? " and \(nodes.count - 5) more" : "")
        throw SetupError(
            .configuration,
            "without the egress selector the apiserver would not reach \(PrintableText.clean(names, limit: 400)), whose InternalIP is "
                + "no node address; run gotunnelctl join --node-network there, or delete a Node that is gone")
    }

    /// What stops working when an apiserver that dialled kubelets by address begins to ask for them by name.
    static func sideEffects(ofNamesIn manifest: ApiserverManifest) -> [String] {
        guard let running = ApiserverFlags(manifest.command), !running.dialsKubeletsByName else { return [] }
        let nodeProxy = """
            The apiserver will ask for kubelets by host name. /api/v1/nodes/NAME/proxy, which Prometheus' kubelet and \
            cAdvisor jobs may use, then works only for Nodes whose name resolves on the controllers to an address that is not \
            loopback. Add the names to DNS or /etc/hosts.
            """
        let proxy = """
            This apiserver has HTTPS_PROXY. Address ranges in NO_PROXY do not match host names, so it will send its requests \
            for kubelets to the proxy. Unless NO_PROXY covers every Node's name, answer no and add the names or their domain.
            """
        return [nodeProxy] + (manifest.proxy != nil ? [proxy] : [])
    }

    private static func persist(_ plane: ControlPlane, includingSelector: Bool) async throws -> Outcome {
        if try await !plane.configMap.read().mountsSocket {
            let pending = try await plane.configMap.controllersWithoutEgress(after: plane.manifest.endpoint)
            guard pending.isEmpty else {
                return .skipped("run gotunnelctl join on \(pending.joined(separator: " and ")) before the next kubeadm upgrade")
            }
        }
        return try await plane.configMap.update { try $0.addingEgress(includingSelector: includingSelector) }
    }

    /// Once the apiserver has the selector, it reaches no kubelet or webhook without the server.
    private static func routingObstacle(_ machine: Machine) async -> String? {
        let socket = machine.path(EgressSelector.socket)
        guard UnixSocket.probe(socket) == .live else { return "nothing listens on \(socket); check server.egress.socket" }
        return await machine.watchObstacle()
    }

    private static func selectorFile(_ machine: Machine) -> Step {
        .file(machine.path(EgressSelector.path), contents: EgressSelector.contents, mode: 0o644, ifDifferent: .keep)
    }

    private static func foreignSelector(_ path: String) -> SetupError {
        SetupError(
            .configuration,
            "\(path) is an egress selector of your own; make its selection \"cluster\" use HTTPConnect to the Unix socket "
                + "\(EgressSelector.socket), then repeat this command")
    }
}
