import Glibc
import Support
import Synchronization

/// Keeps the signals that reach the new program of a live upgrade before it has its handlers.
package enum EarlySignals {
    private static let numbers: [CInt] = [SIGHUP, SIGTERM, SIGINT]
    /// One bit for each signal's number.
    private static let arrived = Atomic<UInt32>(0)
    private static let note: @convention(c) (CInt) -> Void = {
        EarlySignals.arrived.bitwiseOr(1 << UInt32($0), ordering: .relaxed)
    }

    /// Call before `execve`. Linux keeps a blocked signal pending even if it is ignored, and an older program ignores it.
    static func hold() {
        var held: sigset_t = self.all
        pthread_sigmask(SIG_SETMASK, &held, nil)
        for number in self.numbers { signal(number, SIG_IGN) }
    }

    /// Call first in `main`, before Dispatch unblocks them. Does nothing unless they were held.
    package static func receive() {
        var mask = sigset_t()
        pthread_sigmask(SIG_BLOCK, nil, &mask)
        guard sigismember(&mask, SIGTERM) == 1 else { return }
        // A signal handler must not be the first to use it.
        self.arrived.store(0, ordering: .relaxed)
        for number in self.numbers { signal(number, self.note) }
        var held: sigset_t = self.all
        pthread_sigmask(SIG_UNBLOCK, &held, nil)
    }

    /// Raises them again once the daemon's own handlers have taken over.
    static func deliver() async {
        while self.numbers.contains(where: self.isStillNoted) {
            guard await Task.pause(for: .milliseconds(10)) else { return }
        }
        let bits: UInt32 = self.arrived.exchange(0, ordering: .relaxed)
        for number in self.numbers where bits & (1 << UInt32(number)) != 0 { kill(getpid(), number) }
    }

    private static func isStillNoted(_ number: CInt) -> Bool {
        var action = sigaction()
        sigaction(number, nil, &action)
        return unsafeBitCast(action.__sigaction_handler.sa_handler, to: UInt.self) == unsafeBitCast(self.note, to: UInt.self)
    }

    private static var all: sigset_t {
        var set = sigset_t()
        sigemptyset(&set)
        for number in self.numbers { sigaddset(&set, number) }
        return set
    }
}
