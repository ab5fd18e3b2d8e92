import Support
import Testing
import TunnelWire

@testable import ClusterRuntime

@Suite struct RefusedPeerTests {
    @Test func linksThatEndAtOnceAreRedialledWithBackoff() throws {
        var dials = ControlDials()
        var rng = SeededGenerator(seed: 1)
        let address = PeerAddress(host: "10.0.0.2", port: 17_000)
        var now = Instant(nanoseconds: 0)
        dials.configure([address], now: now)

        func pause(afterLinkOf lifetime: Duration) throws -> Duration {
            now = try #require(dials.deadline)
            #expect(dials.due(now: now) == [address])
            dials.linked(address, to: "b")
            dials.lost(address, lasted: lifetime, now: now, rng: &rng)
            dials.dialNow("b", now: now)
            return try #require(dials.deadline) - now
        }
        let pauses = try (0..<8).map { _ in try pause(afterLinkOf: .milliseconds(5)) }
        #expect(pauses[0] == .zero)
        #expect(pauses[7] >= .seconds(1))
        #expect(try pause(afterLinkOf: .seconds(60)) == .zero)
    }
}
