import FoundationEssentials
import Provisioning
import Settings
import StateFiles

extension Machine {
    /// Of a Node that kubeadm has set up.
    static let kubeletKubeconfig = "/etc/kubernetes/kubelet.conf"

    /// Backups, and files in transit. It is outside the manifests directory, where the kubelet runs every file.
    var kubernetesWorkDirectory: String { self.path("/etc/kubernetes/gotunnel") }

    package var isKubernetesNode: Bool {
        ([Self.kubeletKubeconfig] + Distribution.allCases.map(\.kubeletKubeconfig)).contains(where: self.hasFile)
    }

    func hasFile(_ absolute: String) -> Bool { FileManager.default.fileExists(atPath: self.path(absolute)) }

    func isDirectory(_ absolute: String) -> Bool { self.hasFile("\(absolute)/.") }

    /// Whether it is in `PATH`.
    func hasProgram(_ name: String) -> Bool {
        (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").contains { self.hasFile("\($0)/\(name)") }
    }

    /// Nil if there is no such file.
    func text(at absolute: String) throws -> String? { try StateFile.read(self.path(absolute), as: .open)?.text }

    /// The same for a file that a person may have saved from an editor, and that is not written back.
    func editedText(at absolute: String) throws -> String? { try StateFile.read(self.path(absolute), as: .open)?.editedText() }

    /// Writes a file in the work directory, and returns its path.
    @discardableResult
    func writeWorkFile(_ name: String, _ text: String) throws -> String {
        let path = "\(self.kubernetesWorkDirectory)/\(name)"
        try StateFile.makeDirectory(self.kubernetesWorkDirectory)
        try StateFile.write(Array(text.utf8), to: path, mode: 0o600)
        return path
    }

    func readWorkFile(_ name: String) throws -> String? {
        try StateFile.read("\(self.kubernetesWorkDirectory)/\(name)", as: .open)?.text
    }
}

/// The names in a directory; none if it cannot be read.
func directoryEntries(_ path: String) -> [String] { (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? [] }
