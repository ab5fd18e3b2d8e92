import Glibc
import NIOCore

/// Keeps the last file descriptors below RLIMIT_NOFILE away from connections.
///
/// The server needs one to write its state, and so does the runtime: libdispatch inspects its threads every second and aborts the
/// process if it cannot (`_dispatch_workq_monitor_pools`), which would drop all connections.
enum DescriptorReserve {
    /// The number of reserved descriptors.
    static let size = 32

    /// Whether the next descriptor would be a reserved one. The kernel always assigns the lowest free number.
    static func isReached() -> Bool {
        let next = open("/dev/null", O_RDONLY | O_CLOEXEC)
        // Other errors are no reason to stop accepting.
        guard next >= 0 else { return errno == EMFILE || errno == ENFILE }
        close(next)
        return self.holds(next)
    }

    /// Whether `descriptor` is a reserved one.
    static func holds(_ descriptor: CInt) -> Bool { self.isAmongLast(self.size, descriptor) }

    /// Whether an already accepted connection may keep `descriptor`. The upper half of the reserve is never lent.
    static func lends(_ descriptor: CInt) -> Bool { !self.isAmongLast(self.size / 2, descriptor) }

    private static func isAmongLast(_ count: Int, _ descriptor: CInt) -> Bool {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return false }
        return UInt64(descriptor) + UInt64(count) >= UInt64(limit.rlim_cur)
    }

    /// The error for a connection that would need a reserved descriptor.
    static var refusal: IOError { IOError(errnoCode: EMFILE, reason: "the remaining file descriptors are reserved") }
}
