import Glibc
import Synchronization

/// While it exists, Ctrl-C and SIGTERM are only noted, and the loss of the terminal is ignored.
package final class Interruption {
    private static let count = Atomic(0)
    private let earlier = Interruption.count.load(ordering: .relaxed)
    private let previous: [(signal: CInt, handler: sig_t?)]

    package init() {
        self.previous =
            [SIGINT, SIGTERM].map { ($0, signal($0) { _ in Interruption.count.add(1, ordering: .relaxed) }) }
            + [SIGHUP, SIGPIPE].map { ($0, signal($0, SIG_IGN)) }
    }

    /// After an interruption the command is about to clean up and end, which a further Ctrl-C must not cut short.
    deinit {
        guard !self.hasOccurred else { return }
        for (number, handler) in self.previous { signal(number, handler) }
    }

    package var hasOccurred: Bool { Self.count.load(ordering: .relaxed) != self.earlier }
}
