import Identity
import TunnelWire

/// `restoring` in the state directory, from before a restore writes `cluster.state` until the cluster works. It lets the command
/// be repeated, which would otherwise find a living cluster.
struct RestoreMarker: Sendable {
    static let fileName: String = "restoring"

    let path: String
    private let backup: String

    /// - Parameter backup: the one that the operator has named.
    init(_ backup: ClusterBackup, in directory: String) {
        self.path = "\(directory)/\(Self.fileName)"
        self.backup = "\(backup.time)"
    }

    func write(voter: WireID) throws { try StateFile.write(Array(self.text(voter).utf8), to: self.path, mode: 0o600) }

    /// Whether the state with this voter id comes from a restore of the same backup.
    func covers(voter: WireID) -> Bool { (try? StateFile.read(self.path))?.text == self.text(voter) }

    private func text(_ voter: WireID) -> String { "\(self.backup) \(voter)\n" }
}
