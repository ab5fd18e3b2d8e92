import AdminClient
import AdminModel
import Identity
import Kubernetes
import Provisioning
import Settings
import Support

/// The Kubernetes part of setting up and removing a controller. Planning only reads.
package enum ControllerSteps {
    private static let socketUnit = "gotunnel-server-egress.socket"

    /// For a machine that is a control plane node. Repeating it repairs what is missing, and picks up a new token or CA.
    package static func setUp(_ machine: Machine) async throws -> ExtraSteps {
        guard let controlPlane = try ControlPlane(machine) else {
            throw SetupError(
                .configuration,
                "this is not a kubeadm control plane node: \(ApiserverManifest.title) is missing; "
                    + "run kubeadm init first, or see \"Without kubeadm\" in docs/kubernetes.md")
        }
        return try await self.setUp(controlPlane)
    }

    /// For a joining controller, before or after `kubeadm join --control-plane`.
    /// - Parameter kubeconfig: from the join answer; nil if this machine has joined before.
    package static func join(_ machine: Machine, kubeconfig: String?) async throws -> ExtraSteps {
        if let controlPlane = try ControlPlane(machine) { return try await self.setUp(controlPlane) }
        guard EgressSelector(path: EgressSelector.path, text: try machine.text(at: EgressSelector.path)) != .foreign else {
            throw self.foreignSelector(EgressSelector.path)
        }
        let path = machine.secret(ServerCredential.secretName)
        let credential = kubeconfig.map { [Step.file(path, contents: $0, mode: 0o600, ifDifferent: .keep)] } ?? []
        let reminder = "this is no control plane node yet; run kubeadm join --control-plane, then gotunnelctl kubernetes-sync"
        return ExtraSteps(
            before: credential + [self.selectorFile(machine), .enable([self.socketUnit])],
            after: [.task("update \(ApiserverManifest.title)") { .skipped(reminder) }])
    }

    /// The apiserver stops using the server while that still serves it. Empty on a machine without Kubernetes.
    /// - Parameter isLast: whether no other server needs the ServiceAccount.
    package static func leave(_ machine: Machine, isLast: Bool) async throws -> ExtraSteps {
        let kubeconfig = machine.secret(ServerCredential.secretName)
        let credential = try StateFile.read(kubeconfig, as: .open)
        let isInUse = try machine.text(at: ApiserverManifest.title)?.contains(EgressSelector.socketDirectory) == true
        guard credential != nil || isInUse else { return ExtraSteps() }
        var steps = ExtraSteps()
        if let controlPlane = try ControlPlane(machine) { steps = try await self.removeEgress(controlPlane, isLast: isLast) }
        if EgressSelector(path: EgressSelector.path, text: try machine.text(at: EgressSelector.path)) == .own {
            steps.before.append(.remove(machine.path(EgressSelector.path)))
        }
        steps.before += [.disable([self.socketUnit]), .remove(machine.kubernetesWorkDirectory)]
        let isOperators = credential?.text.hasPrefix(ServerAccount.kubeconfigHeader) == false
        steps.before.append(isOperators ? .save(kubeconfig) : .remove(kubeconfig))
        return steps
    }

    private static func setUp(_ plane: ControlPlane) async throws -> ExtraSteps {
        guard plane.selector != .foreign else { throw self.foreignSelector(plane.selectorPath) }
        let includesSelector = plane.selectorPath == EgressSelector.path
        let manifest = try plane.manifest.addingEgress(includingSelector: includesSelector)
        let configuration = try await plane.configMap.read()
        let pinsCoreDNS = try await plane.coreDNS.needsPinning()

        var changes = plane.describeRestart(with: manifest, backup: ControlPlane.originalManifest)
        changes += self.sideEffects(ofNamesIn: plane.manifest)
        changes += ControlPlane.describe(
            "Once every controller is set up, \(ClusterConfiguration.title) changes, so that kubeadm keeps this.",
            from: configuration, to: try configuration.addingEgress(includingSelector: includesSelector))
        if pinsCoreDNS { changes.append("CoreDNS is restricted to the controllers, so that it depends on no worker's link.") }

        let before: [Step] = [
            .task("create the read-only ServiceAccount kube-system/gotunnel", plane.credential.applyAccount),
            .task("write \(plane.machine.secret(ServerCredential.secretName))", plane.credential.writeKubeconfig),
        ]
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
            before: before + (includesSelector ? [self.selectorFile(plane.machine)] : []) + [.enable([self.socketUnit])],
            after: after + self.serviceReminder(plane.manifest))
    }

    /// What stops working when an apiserver that dialled kubelets by address begins to ask for them by name.
    static func sideEffects(ofNamesIn manifest: ApiserverManifest) -> [String] {
        guard ApiserverFlags(manifest.command)?.dialsKubeletsByName == false else { return [] }
        let nodeProxy = """
            The apiserver will ask for kubelets by host name. /api/v1/nodes/NAME/proxy, which Prometheus' kubelet and
            cAdvisor jobs may use, then works only for Nodes whose name resolves on the controllers to an address that is not
            loopback. Add the names to DNS or /etc/hosts.
            """
        let proxy = """
            This apiserver has HTTPS_PROXY. Address ranges in NO_PROXY do not match host names, so it will send its requests
            for kubelets to the proxy. Unless NO_PROXY covers every Node's name, answer no and add the names or their domain.
            """
        return [nodeProxy] + (manifest.hasProxy ? [proxy] : [])
    }

    private static func removeEgress(_ plane: ControlPlane, isLast: Bool) async throws -> ExtraSteps {
        guard plane.selector != .shared || plane.manifest.flag(ApiserverFlags.selector) == nil else {
            throw SetupError(
                .configuration,
                "your egress selector \(plane.selectorPath) sends \"cluster\" to gotunnel; change that, then repeat this command")
        }
        let original = try plane.machine.readWorkFile(ControlPlane.originalManifest).flatMap { try? ApiserverManifest($0) }
        let (includesSelector, addressTypes) = (plane.selector == .own, original?.flag(ApiserverFlags.addressTypes))
        let manifest = try plane.manifest.removingEgress(includingSelector: includesSelector, addressTypes: addressTypes)
        let revert: @Sendable (ClusterConfiguration) throws -> ClusterConfiguration = {
            try $0.removingEgress(includingSelector: includesSelector, addressTypes: addressTypes)
        }
        let configuration = try await plane.configMap.read()
        let backup = "kube-apiserver.before-leave.yaml"
        let warning =
            "\nThe other controllers then lose the selector at their next kubeadm upgrade. To retire only this\n"
            + "machine, answer no and run kubeadm reset first."

        var changes = plane.describeRestart(with: manifest, backup: backup)
        changes += ControlPlane.describe(
            "kubeadm's configuration in \(ClusterConfiguration.title) changes.\(isLast ? "" : warning)", from: configuration,
            to: try revert(configuration))
        var steps = [
            plane.restartStep(with: manifest, backup: backup),
            .task("update \(ClusterConfiguration.title)") { try await plane.configMap.update(revert) },
        ]
        if isLast {
            changes.append("This is the last server: its ServiceAccount is deleted, and CoreDNS's placement is restored.")
            steps.append(.task("delete the ServiceAccount kube-system/gotunnel", plane.credential.deleteAccount))
            steps.append(
                .task("restore CoreDNS's placement") {
                    try await plane.coreDNS.isPinned() ? plane.coreDNS.setPinned(false) : .unchanged
                })
        }
        return ExtraSteps(first: ControlPlane.confirmation(changes), before: steps)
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
        do {
            let routes = try await AdminClient(socket: machine.adminSocket(of: .server)).routes()
            return routes.contains { $0.kind == .node } ? nil : "it has not read the Nodes; check its log and server.kubernetes"
        } catch {
            return "\(error)"
        }
    }

    /// The server's implied service `apiserver` expects kubeadm's defaults.
    private static func serviceReminder(_ manifest: ApiserverManifest) -> [Step] {
        guard manifest.localAddress != "127.0.0.1:6443" || manifest.flag("anonymous-auth") == "false" else { return [] }
        let service = "apiserver: {targets: [\"\(manifest.localAddress)\"], health: {type: tcp}}"
        return [.task("use the default service apiserver") { .skipped("this apiserver needs \(service) in server.services") }]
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
