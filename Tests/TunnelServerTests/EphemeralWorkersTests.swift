import ClusterRecords
import Identity
import Support
import Testing

@testable import TunnelServer

@Suite final class EphemeralWorkersTests {
    private var workers = EphemeralWorkers()
    private var now = Instant(nanoseconds: 0)

    init() {
        let key = AuthenticationKey(tokenID: "00000001", revealed: Array(repeating: 1, count: 32))
        var record = MachineRecord(key: key, since: Timestamp(milliseconds: 1))
        self.workers.apply(["worker/lasting": record.bytes])
        record.ephemeralSeconds = 10
        self.workers.apply(["worker/w1": record.bytes])
        #expect(self.secondsUntilRevoked(.online) == nil)
    }

    private func secondsUntilRevoked(
        _ presence: EphemeralWorkers.Presence, isComplete: Bool = true, isAnyOnline: Bool = true, limit: Int = 600
    ) -> Int? {
        (0..<limit).first { _ in
            self.now = self.now + .seconds(1)
            let expired = self.workers.observe(
                isComplete: isComplete, isAnyOnline: isAnyOnline, longestGap: .seconds(3), now: self.now
            ) { $0 == "w1" ? presence : .disconnected }
            return !expired.isEmpty
        }
    }

    @Test func aReturnRestartsTheCount() {
        #expect(self.secondsUntilRevoked(.timedOut, limit: 9) == nil)
        #expect(self.secondsUntilRevoked(.online, limit: 1) == nil)
        #expect(self.secondsUntilRevoked(.timedOut) == 10)
    }

    @Test func theLastWorkerExpiresIfItHasDisconnected() {
        #expect(self.secondsUntilRevoked(.disconnected, isAnyOnline: false) == 10)
    }

    @Test func silenceOfAllWorkersIsAnOutage() {
        #expect(self.secondsUntilRevoked(.timedOut, isAnyOnline: false) == nil)
        #expect(self.secondsUntilRevoked(.timedOut) == 60)
    }

    @Test func aMissingServerStopsTheCount() {
        #expect(self.secondsUntilRevoked(.disconnected, isComplete: false) == nil)
        #expect(self.secondsUntilRevoked(.disconnected) == 60)
    }

    @Test func aPauseOfTheProcessDoesNotCount() {
        #expect(self.secondsUntilRevoked(.disconnected, limit: 2) == nil)
        self.now = self.now + .seconds(86_400)
        #expect(self.secondsUntilRevoked(.disconnected) == 61)
    }
}
