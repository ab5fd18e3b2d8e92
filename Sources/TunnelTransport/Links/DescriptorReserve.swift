import NIOCore

#if canImport(Glibc)
import Glibc
#endif

/// The last files that the process may open are not for connections.
///
/// The server's state needs one, and so does the runtime: where libdispatch cannot look at its own threads, which it does every
/// second, it ends the process (`_dispatch_workq_monitor_pools`), and with it all connections.
enum DescriptorReserve {
    /// How many files that are.
    static let size = 32

    /// Whether a connection would take one of them: the kernel gives a new file the lowest number that is free.
    static func isReached() -> Bool {
        let next = open("/dev/null", O_RDONLY | O_CLOEXEC)
        // Anything else that is wrong with it is no reason to accept nothing.
        guard next >= 0 else { return errno == EMFILE || errno == ENFILE }
        close(next)
        return self.holds(next)
    }

    /// Whether an open file is one of them.
    static func holds(_ descriptor: CInt) -> Bool { self.isAmongLast(self.size, descriptor) }

    /// Whether a connection that has been accepted already may keep this one: half of them are never lent.
    static func lends(_ descriptor: CInt) -> Bool { !self.isAmongLast(self.size / 2, descriptor) }

    private static func isAmongLast(_ count: Int, _ descriptor: CInt) -> Bool {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return false }
        return UInt64(descriptor) + UInt64(count) >= UInt64(limit.rlim_cur)
    }

    /// What a connection fails with that would take one of them.
    static var refusal: IOError { IOError(errnoCode: EMFILE, reason: "the last files are not for connections") }
}
