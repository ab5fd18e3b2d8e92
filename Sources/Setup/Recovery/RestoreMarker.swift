import Settings
import StateFiles
import TunnelWire

/// `restoring` in the state directory, by which versions before 0.7.0 marked an unfinished restore. It is only read and removed.
struct RestoreMarker: Sendable {
    static let fileName: String = "restoring"

    let path: String

    init(in directory: String) { self.path = "\(directory)/\(Self.fileName)" }

    var exists: Bool { SystemFiles().exists(self.path) }

    /// Nil unless the state with this voter id comes from a restore of the same backup.
    func unfinished(_ backup: ClusterBackup, voter: WireID) -> RestoreFacts.Unfinished? {
        switch (try? StateFile.read(self.path))?.text {
        case "\(backup.time) \(voter) own\n": .init(usesOwnState: true)
        case "\(backup.time) \(voter) backup\n": .init(usesOwnState: false)
        default: nil
        }
    }
}
