import AdminModel
import Testing

@testable import TunnelServer

@Suite struct EgressNeedTests {
    @Test func nodesWithoutTheirNodeAddressNeedEgress() {
        let address = NodeAddressStatus("198.19.0.2", carrier: .init(.worker, "w1"))
        let online = EgressNeed(node: "w1", isOnline: true)
        let offline = EgressNeed(node: "w1", isOnline: false)
        #expect(!online.holds(despite: address))
        #expect(online.holds(despite: nil) && offline.holds(despite: nil))
        #expect(online.holds(despite: address.with(.wrongInternalIP, "another InternalIP")))
        #expect(online.holds(despite: address.with(.offline, "its client has no node_network")))
        #expect(!offline.holds(despite: address.with(.offline, "its client is not linked")))
    }
}
