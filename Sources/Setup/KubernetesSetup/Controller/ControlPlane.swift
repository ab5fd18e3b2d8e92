import Kubernetes
import Provisioning
import Support

/// What kubeadm has set up on this machine, as it is when a command is planned.
struct ControlPlane: Sendable {
    let machine: Machine
    let manifest: ApiserverManifest
    let kubectl: Kubectl
    /// The file that the apiserver names, or else gotunnel's.
    let selectorPath: String
    let selector: EgressSelector

    /// The manifest from before gotunnel's change, in the work directory.
    static let originalManifest = "kube-apiserver.yaml"

    /// Nil unless this machine is a control plane node.
    init?(_ machine: Machine) throws {
        guard let text = try machine.text(at: ApiserverManifest.title) else { return nil }
        self.machine = machine
        self.manifest = try ApiserverManifest(text)
        self.kubectl = Kubectl(machine, address: self.manifest.localAddress)
        self.selectorPath = self.manifest.flag(ApiserverFlags.selector) ?? EgressSelector.path
        self.selector = EgressSelector(path: self.selectorPath, text: try machine.text(at: self.selectorPath))
    }

    var configMap: KubeadmConfigMap { KubeadmConfigMap(machine: self.machine, kubectl: self.kubectl) }
    var coreDNS: CoreDNSPlacement { CoreDNSPlacement(kubectl: self.kubectl) }

    func restartStep(with new: ApiserverManifest, backup: String) -> Step {
        let restart = ApiserverRestart(machine: self.machine, kubectl: self.kubectl, old: self.manifest, new: new, backup: backup)
        return .task("update \(ApiserverManifest.title) and wait for the new apiserver", restart.run)
    }

    /// The change to the manifest, for the operator to confirm. Empty if there is none.
    func describeRestart(with new: ApiserverManifest, backup: String) -> [String] {
        Self.describe(
            "\(ApiserverManifest.title) changes, which restarts this apiserver. If it does not return, the backup\n"
                + "\(self.machine.kubernetesWorkDirectory)/\(backup) is put back.", from: self.manifest, to: new)
    }

    static func describe<Document: ApiserverDocument>(_ heading: String, from old: Document, to new: Document) -> [String] {
        let diff = LineDiff.lines(from: old.text, to: new.text)
        return diff.isEmpty ? [] : [([heading] + diff.map { "  \($0)" }).joined(separator: "\n")]
    }

    /// No step if there is nothing to confirm.
    static func confirmation(_ paragraphs: [String]) -> [Step] {
        paragraphs.isEmpty
            ? [] : [.confirm(question: "Change the Kubernetes cluster?", details: paragraphs.joined(separator: "\n\n"))]
    }
}
