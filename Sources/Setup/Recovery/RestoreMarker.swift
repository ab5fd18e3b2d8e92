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

    func write(voter: WireID, usesOwnState: Bool) throws {
        try StateFile.write(Array(self.text(voter, usesOwnState).utf8), to: self.path, mode: 0o600)
    }

    /// Nil unless the state with this voter id comes from a restore of the same backup.
    func usedOwnState(voter: WireID) -> Bool? {
        let stored: String? = (try? StateFile.read(self.path))?.text
        return [true, false].first { self.text(voter, $0) == stored }
    }

    private func text(_ voter: WireID, _ usesOwnState: Bool) -> String {
        "\(self.backup) \(voter) \(usesOwnState ? "own" : "backup")\n"
    }
}
