import Glibc
import StateFiles
import Synchronization

/// `may-bootstrap` in the state directory, which `gotunnelctl init` writes and the server removes once it has a cluster. The
/// configuration alone cannot tell the first start from one after the state was lost.
package final class BootstrapPermit: Sendable {
    package static let fileName: String = "may-bootstrap"
    package static let contents: String = "gotunnelctl init allows this server to bootstrap a cluster, once.\n"

    private let path: String
    private let isUsedUp: Atomic<Bool> = Atomic(false)

    /// Nil if there is none.
    package init?(directory: String) {
        let path: String = "\(directory)/\(Self.fileName)"
        guard StateFile.exists(path) else { return nil }
        self.path = path
    }

    package func useUp() {
        if !self.isUsedUp.exchange(true, ordering: .relaxed) { unlink(self.path) }
    }
}
