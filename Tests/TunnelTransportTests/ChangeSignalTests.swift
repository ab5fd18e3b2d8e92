import NIOCore
import NIOEmbedded
import Testing
import TunnelTransport

@Suite struct ChangeSignalTests {
    private let signal = ChangeSignal()

    /// How often a waiter with a timeout of 2 s has run after `events`, and after 10 s more.
    private func calls(since version: Int? = nil, _ events: (EmbeddedEventLoop) -> Void) -> [Int] {
        let loop = EmbeddedEventLoop()
        var count = 0
        self.signal.wait(since: version ?? self.signal.version, timeout: .seconds(2), on: loop) { count += 1 }
        events(loop)
        let first = count
        loop.advanceTime(by: .seconds(10))
        return [first, count]
    }

    @Test func withoutAChangeItRunsOnlyAtTheTimeout() {
        #expect(self.calls { $0.advanceTime(by: .milliseconds(1_999)) } == [0, 1])
    }

    @Test func changesWakeItOnce() {
        let calls = self.calls {
            self.signal.notify()
            self.signal.notify()
            $0.run()
        }
        #expect(calls == [1, 1])
    }

    @Test func itDoesNotRunInsideNotify() {
        #expect(self.calls { _ in self.signal.notify() } == [0, 1])
    }

    @Test func aChangeBeforeTheWaitIsNotLost() {
        let version = self.signal.version
        self.signal.notify()
        #expect(self.calls(since: version) { $0.run() } == [1, 1])
    }
}
