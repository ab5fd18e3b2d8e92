import Addresses
import Support
import Testing

@testable import TunnelTransport

@Suite struct PasswordBackoffTests {
    private let proxy: ProxyURL
    private var refusal = HandshakeError(.disconnected, "refused")
    private var backoff = PasswordBackoff()

    init() throws {
        self.proxy = try ProxyURL("ann:old@proxy:3128")
        self.refusal.isProxyPasswordRefused = true
    }

    private static func minute(_ minute: Int) -> Instant { Instant(nanoseconds: 0) + .seconds(60 * minute) }

    private mutating func admits(at minute: Int) -> Bool {
        self.backoff.objection(to: self.proxy, now: Self.minute(minute)) == nil
    }

    private mutating func finish(_ error: HandshakeError?, at minute: Int) {
        _ = self.backoff.finished(through: self.proxy, with: error, now: Self.minute(minute))
    }

    @Test(arguments: [(1, [2, 10, 42, 74]), (3, [32, 64])])
    mutating func aWrongPasswordIsSentThreeTimesInHalfAnHour(concurrent: Int, expected: [Int]) {
        for _ in 0..<concurrent { self.finish(self.refusal, at: 0) }
        var attempts: [Int] = []
        for minute in 0..<90 where self.admits(at: minute) {
            attempts.append(minute)
            self.finish(self.refusal, at: minute)
        }
        #expect(attempts == expected)
    }

    @Test mutating func oneDialAtATimeRetriesUntilOneLinks() {
        self.finish(self.refusal, at: 0)
        #expect([self.admits(at: 2), self.admits(at: 2)] == [true, false])
        self.finish(HandshakeError(.timeout, "the server is down"), at: 2)
        #expect([self.admits(at: 2), self.admits(at: 2)] == [true, false])
        self.finish(nil, at: 2)
        #expect([self.admits(at: 2), self.admits(at: 2)] == [true, true])
    }

    @Test mutating func anotherPasswordIsTriedAtOnce() throws {
        self.finish(self.refusal, at: 0)
        let objection = self.backoff.objection(to: try ProxyURL("ann:new@proxy:3128"), now: Self.minute(0))
        #expect(objection == nil)
    }
}
