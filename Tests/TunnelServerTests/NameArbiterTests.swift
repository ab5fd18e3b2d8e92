import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct NameArbiterTests {
    private var arbiter = NameArbiter()

    private static func session(
        _ installation: UInt64, holdsSince: UInt64? = nil, isResponsive: Bool = true, isDraining: Bool = false
    ) -> NameArbiter.Session {
        NameArbiter.Session(
            installation: WireID(high: 0, low: installation), heldSince: holdsSince, isResponsive: isResponsive,
            isDraining: isDraining)
    }

    private static func record(_ installation: UInt64, since: UInt64) -> ClientRecord {
        let id = WireID(high: 0, low: installation)
        return ClientRecord(installation: id, instance: id, address: "", since: since, exposures: [])
    }

    private static func instant(_ seconds: Int64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

    private mutating func holder(
        _ sessions: NameArbiter.Session..., elsewhere: [ClientRecord] = [], at seconds: Int64 = 0
    ) -> Int? {
        self.arbiter.holder(among: sessions, elsewhere: elsewhere, now: Self.instant(seconds))
    }

    @Test mutating func aResponsiveHolderIsNeverDisplaced() {
        for second: Int64 in [0, 10, 100_000] {
            self.arbiter.challenged(now: Self.instant(second))
            #expect(self.holder(Self.session(1, holdsSince: 5), Self.session(2), at: second) == 0)
        }
    }

    @Test mutating func aDrainingHolderYieldsToTheNewestBackupThatCanServe() {
        let stopping = Self.session(1, holdsSince: 5, isDraining: true)
        #expect(self.holder(stopping) == nil)
        let unfit = (Self.session(4, isResponsive: false), Self.session(5, isDraining: true))
        #expect(self.holder(stopping, Self.session(2), Self.session(3), unfit.0, unfit.1) == 2)
    }

    @Test mutating func aBackupWaitsForHoldersOnOtherServers() {
        #expect(self.holder(Self.session(2), elsewhere: [Self.record(1, since: 5)]) == nil)
        #expect(self.holder(Self.session(2), Self.session(3), elsewhere: [Self.record(2, since: 5)]) == 0)
    }

    @Test mutating func anUnresponsiveHolderKeepsTheNameUntilABackupHasWaited() {
        let silent = Self.session(1, holdsSince: 5, isResponsive: false)
        #expect(self.holder(silent, at: 0) == 0)
        #expect(self.holder(silent, Self.session(2, isResponsive: false), at: 10) == 0)
        #expect(self.holder(silent, Self.session(2), at: 20) == 0)
        #expect(self.holder(silent, Self.session(2), at: 22) == 0)
        #expect(self.holder(silent, Self.session(2), at: 23) == 1)
    }

    @Test mutating func aResumedLinkRestartsTheDelay() {
        let silent = Self.session(1, holdsSince: 5, isResponsive: false)
        #expect(self.holder(silent, Self.session(2), at: 0) == 0)
        #expect(self.holder(Self.session(1, holdsSince: 5), Self.session(2), at: 2) == 0)
        #expect(self.holder(silent, Self.session(2), at: 4) == 0)
    }

    @Test(arguments: [true, false]) mutating func aBackupElsewhereCountsWhileItsServerRepeatsTheChallenge(repeats: Bool) {
        let silent = Self.session(1, holdsSince: 5, isResponsive: false)
        for second: Int64 in 0...3 {
            if repeats || second == 0 { self.arbiter.challenged(now: Self.instant(second)) }
            #expect(self.holder(silent, at: second) == (repeats && second == 3 ? nil : 0))
        }
        #expect(self.arbiter.isTiming == repeats)
    }

    /// Each element is the claim of one server.
    @Test(arguments: [[(1, 5), (2, 6)], [(2, 5), (1, 5)], [(1, 9), (2, 6), (1, 5)]] as [[(UInt64, UInt64)]])
    mutating func allServersSideWithTheFirstInstallation(claims: [(installation: UInt64, since: UInt64)]) {
        for (index, own) in claims.enumerated() {
            var elsewhere = claims.map { Self.record($0.installation, since: $0.since) }
            elsewhere.remove(at: index)
            let holder = self.holder(Self.session(own.installation, holdsSince: own.since), elsewhere: elsewhere)
            #expect(holder == (own.installation == 1 ? 0 : nil))
        }
    }

    @Test mutating func noBackupIsPromotedRightAfterAHandoff() {
        self.arbiter.pause(now: Self.instant(0))
        #expect(self.holder(Self.session(2), at: 2) == nil)
        #expect(self.holder(Self.session(2), at: 3) == 0)
    }
}
