import CSystemd
import Glibc
import Support

/// Sends notifications to systemd, if it started this process and expects them.
///
/// Every call returns whether systemd was notified; `false` means there is no service manager, which is not an error. A call may
/// block while systemd's socket queue is full, so never call these on an event loop.
package struct ServiceManager: Sendable {
    /// The value of `$NOTIFY_SOCKET`: a path, or `@` and an abstract name. `nil` if it is not set.
    package let socket: String?

    /// libsystemd reads `$NOTIFY_SOCKET` itself, at each call.
    package init() {
        self.socket = getenv("NOTIFY_SOCKET").map { String(cString: $0) }
    }

    package var isPresent: Bool { self.socket != nil }

    /// Start-up is done: `READY=1`.
    ///
    /// - Parameter status: shown by `systemctl status`; made one line of printable ASCII, 200 bytes at most.
    @discardableResult
    package func ready(status: String? = nil) throws(SystemdError) -> Bool { try self.send(.ready(status: status)) }

    /// The line that `systemctl status` shows; made one line of printable ASCII, 200 bytes at most.
    @discardableResult
    package func status(_ text: String) throws(SystemdError) -> Bool { try self.send(.status(text)) }

    /// The service is shutting down: `STOPPING=1`.
    @discardableResult
    package func stopping(status: String? = nil) throws(SystemdError) -> Bool { try self.send(.stopping(status: status)) }

    /// Extends the unit's start, stop or reload timeout to at least `span` from now. Repeat before that expires.
    @discardableResult
    package func extendTimeout(by span: Duration) throws(SystemdError) -> Bool { try self.send(.extendTimeout(span)) }

    /// Sends a watchdog keep-alive: `WATCHDOG=1`.
    @discardableResult
    package func watchdog() throws(SystemdError) -> Bool { try self.send(.watchdogPing) }

    /// Makes systemd act as if the watchdog had just timed out.
    @discardableResult
    package func watchdogTrigger() throws(SystemdError) -> Bool { try self.send(.watchdogTrigger) }

    /// Waits until systemd has processed all earlier notifications (sd_notify_barrier(3)).
    ///
    /// - Throws: `ETIMEDOUT` after `timeout`.
    @discardableResult
    package func barrier(timeout: Duration) throws(SystemdError) -> Bool {
        try checked("sd_notify_barrier", sd_notify_barrier(0, timeout.wholeMicroseconds))
    }

    func send(_ message: ServiceMessage, descriptors: [CInt] = []) throws(SystemdError) -> Bool {
        let result = sd_pid_notify_with_fds(0, 0, message.text, descriptors, CUnsignedInt(descriptors.count))
        return try checked("sd_notify \(message.lines.first ?? "")", result)
    }
}
