import Addresses
import Testing

@testable import TunnelServer

@Suite struct ServiceRangesTests {
    @Test func theRangesAreNarrowAndLeaveOutWhatLiesBetweenTwoServiceCIDRs() {
        let clusterIPs = ["10.96.0.1", "10.96.0.10", "10.107.3.7", "10.107.200.1", "172.20.0.5", "fd00:96::1", "fd00:96::f0"]
        #expect(
            ServiceRanges.covering(clusterIPs.compactMap { IPAddress($0) }).map(\.description).sorted() == [
                "10.107.0.0/16", "10.96.0.0/28", "172.20.0.5/32", "fd00:96::/120",
            ])
    }
}
