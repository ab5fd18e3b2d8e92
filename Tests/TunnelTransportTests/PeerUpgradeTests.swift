import Support
import Testing

@testable import TunnelTransport

@Suite struct PeerUpgradeTests {
    @Test func anUpgradeOutlastsTheFirstNewLink() {
        let start = Instant.now
        var upgrade = PeerUpgrade.announced
        #expect(upgrade.isUnderWay(now: start + .seconds(20)))
        upgrade.linkAttached(now: start)
        upgrade.linkAttached(now: start + .seconds(2))
        #expect(upgrade.isUnderWay(now: start + .seconds(2)))
        #expect(!upgrade.isUnderWay(now: start + .seconds(3)))
    }
}
