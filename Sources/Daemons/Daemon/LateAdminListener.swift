import Addresses
import AdminServer
import Logging
import Settings
import Support
import Synchronization

/// `admin.addr` of a daemon that runs without it until the address can be bound.
final class LateAdminListener: Sendable {
    private let address: HostPort
    private let report: @Sendable (String?) -> Void
    private let bound: Mutex<AdminListener?> = Mutex(nil)

    /// - Parameter report: told why it does not listen, and nil once it does.
    init(_ address: HostPort, after error: any Error, logger: Logger, report: @escaping @Sendable (String?) -> Void) {
        self.address = address
        self.report = report
        logger.error("admin API cannot listen; it is tried again", metadata: ["reason": "\(error)"])
        report("\(error)")
    }

    var listener: AdminListener? { self.bound.withLock { $0 } }

    /// Nil if it is cancelled first.
    func open() async -> AdminListener? {
        while await Task.pause(for: .seconds(2)) {
            // The first failure has been reported.
            guard let listener = try? AdminListener.tcp(self.address) else { continue }
            self.bound.withLock { $0 = listener }
            self.report(nil)
            return listener
        }
        return nil
    }
}
