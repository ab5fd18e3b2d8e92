import Addresses
import ClusterRecords
import Identity
import Support
import Testing

@testable import TunnelServer

@Suite final class EphemeralWorkersTests {
    private var workers = EphemeralWorkers()
    private var now = Instant(nanoseconds: 0)
    private var verdict = EphemeralWorkers.Verdict()

    private static let remote = [Sighting(presence: .online, address: "192.0.2.7:1")]
    private static let silentToo = Sighting(presence: .timedOut, address: "198.51.100.2:2")

    init() {
        let key = AuthenticationKey(tokenID: "00000001", revealed: Array(repeating: 1, count: 32))
        var record = MachineRecord(key: key, since: Timestamp(milliseconds: 1))
        self.workers.apply(["worker/lasting": record.bytes])
        record.ephemeralSeconds = 10
        self.workers.apply(["worker/w1": record.bytes])
        #expect(self.secondsUntilRevoked(.online) == nil)
    }

    /// The servers are in 203.0.113.0/24, and w1 comes from 198.51.100.2.
    private func secondsUntilRevoked(
        _ presence: Sighting.Presence, isComplete: Bool = true, beside others: [Sighting] = EphemeralWorkersTests.remote,
        limit: Int = 600, step: Int = 1
    ) -> Int? {
        var fleet = Dictionary(uniqueKeysWithValues: others.enumerated().map { ("other\($0)", $1) })
        fleet["w1"] = Sighting(presence: presence, address: "198.51.100.2:1")
        return stride(from: 0, to: limit, by: step).first { _ in
            self.now = self.now + .seconds(step)
            self.verdict = self.workers.observe(
                isComplete: isComplete, longestGap: .seconds(3 * step), now: self.now, sighting: { fleet[$0] ?? Sighting() },
                reachability: { Reachability(fleet, own: [CIDR("203.0.113.0/24")].compactMap(\.self)) })
            return !self.verdict.expired.isEmpty
        }
    }

    @Test func aReturnRestartsTheCount() {
        #expect(self.secondsUntilRevoked(.timedOut, limit: 9) == nil)
        #expect(self.secondsUntilRevoked(.online, limit: 1) == nil)
        #expect(self.secondsUntilRevoked(.timedOut) == 10)
    }

    @Test func theLastWorkerExpiresIfItHasDisconnected() { #expect(self.secondsUntilRevoked(.disconnected, beside: []) == 10) }

    @Test(arguments: [[], ["203.0.113.21:1"], ["10.1.2.3:1", "127.0.0.1:1", "[fd00::1]:1"]])
    func workersBesideTheServersDoNotProveTheUplink(addresses: [String]) {
        #expect(self.secondsUntilRevoked(.timedOut, beside: addresses.map { Sighting(presence: .online, address: $0) }) == nil)
        #expect(self.verdict.kept == ["w1"])
        #expect(self.verdict.overdue["w1"] != nil, "a successor may take the name")
        #expect(self.secondsUntilRevoked(.timedOut) == 60)
    }

    @Test func workersThatFallSilentTogetherWaitForOneOfTheirNetwork() {
        #expect(self.secondsUntilRevoked(.timedOut, beside: Self.remote + [Self.silentToo]) == nil)
        let neighbour = Sighting(presence: .online, address: "198.51.100.9:1")
        #expect(self.secondsUntilRevoked(.timedOut, beside: [Self.silentToo, neighbour]) == 60)
    }

    @Test func aRestartDuringAnOutageProvesNothing() {
        #expect(self.secondsUntilRevoked(.disconnected, isComplete: false, limit: 1) == nil)
        #expect(self.secondsUntilRevoked(.disconnected, beside: Self.remote + [Sighting(address: "198.51.100.2:2")]) == nil)
    }

    @Test func aPoolThatWasPoweredOffIsRevokedAfterAWeek() {
        let seconds = self.secondsUntilRevoked(.timedOut, beside: Self.remote + [Self.silentToo], limit: 10_000_000, step: 3_600)
        #expect(seconds == 7 * 86_400)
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
