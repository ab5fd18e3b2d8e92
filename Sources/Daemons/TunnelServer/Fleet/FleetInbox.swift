import NIOCore
import Synchronization
import TunnelWire

/// What the event loops leave for the `FleetMonitor`, so that none of them waits for its work.
final class FleetInbox: Sendable {
    struct Contents {
        var ended: [SessionSample] = []
        var reports: [(message: ByteBuffer, peer: ServerName)] = []
        fileprivate var reportBytes = 0
    }

    private static let sessionLimit = 100_000
    /// The sender of a report that is dropped is asked to begin again.
    private static let reportLimit = 64 << 20

    private let contents = Mutex(Contents())

    func add(ended sample: SessionSample) {
        self.contents.withLock { if $0.ended.count < Self.sessionLimit { $0.ended.append(sample) } }
    }

    func add(report: ByteBuffer, from peer: ServerName) {
        self.contents.withLock { contents in
            guard contents.reportBytes < Self.reportLimit else { return }
            contents.reportBytes += report.storageCapacity
            contents.reports.append((report, peer))
        }
    }

    func take() -> Contents { self.contents.withLock { exchange(&$0, with: Contents()) } }
}
