import CSpawn
import FoundationEssentials
import Glibc
import Support
import Synchronization

/// Carries signals across a live upgrade, from when the old program can no longer act on them until the new one can.
package enum EarlySignals {
    private static let numbers: [CInt] = [SIGHUP, SIGTERM, SIGINT]
    /// One bit for each signal's number.
    private static let arrived = Atomic<UInt32>(0)
    /// The thread that is about to call `execve`, which keeps that thread's pending signals; 0 until then.
    private static let survivor = Atomic<pthread_t>(0)
    private static let note: @convention(c) (CInt) -> Void = { number in
        EarlySignals.arrived.bitwiseOr(1 << UInt32(number), ordering: .sequentiallyConsistent)
        let survivor: pthread_t = EarlySignals.survivor.load(ordering: .sequentiallyConsistent)
        if survivor != 0 { pthread_kill(survivor, number) }
    }

    /// Takes them away from Dispatch, which would read one from its signalfd and be replaced before it has told anyone.
    static func collect() {
        self.installHandler()
        var none = sigset_t()
        sigemptyset(&none)
        // Without /proc, only a signal in the last milliseconds is lost.
        for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? [] {
            // The call fails for every other kind of descriptor.
            if let descriptor = CInt(name) { signalfd(descriptor, &none, 0) }
        }
    }

    /// Call after `collect`, on the thread that calls `execve`.
    static func hold() {
        var held: sigset_t = self.all
        pthread_sigmask(SIG_SETMASK, &held, nil)
        self.survivor.store(pthread_self(), ordering: .sequentiallyConsistent)
        for number in self.takeArrived() { pthread_kill(pthread_self(), number) }
    }

    /// Call first in `main`, before Dispatch unblocks them. Does nothing unless they were held.
    package static func receive() {
        var mask = sigset_t()
        pthread_sigmask(SIG_BLOCK, nil, &mask)
        guard sigismember(&mask, SIGTERM) == 1 else { return }
        self.installHandler()
        var held: sigset_t = self.all
        pthread_sigmask(SIG_UNBLOCK, &held, nil)
    }

    /// Raises them again once the daemon's own handlers have taken over.
    static func deliver() async {
        while self.numbers.contains(where: self.isStillNoted) {
            guard await Task.pause(for: .milliseconds(10)) else { return }
        }
        for number in self.takeArrived() { kill(getpid(), number) }
    }

    private static func installHandler() {
        // A signal handler must not be the first to use them.
        self.arrived.bitwiseOr(0, ordering: .relaxed)
        self.survivor.store(0, ordering: .relaxed)
        for number in self.numbers { signal(number, self.note) }
    }

    private static func takeArrived() -> [CInt] {
        let bits: UInt32 = self.arrived.exchange(0, ordering: .sequentiallyConsistent)
        return self.numbers.filter { bits & (1 << UInt32($0)) != 0 }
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
