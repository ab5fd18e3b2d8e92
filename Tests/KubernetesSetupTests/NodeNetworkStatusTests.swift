import Addresses
import AdminModel
import Provisioning
import Testing

@testable import KubernetesSetup

@Suite struct NodeNetworkStatusTests {
    private var network = NodeNetworkStatus(.up)

    @Test mutating func anAddressCountsOnceAServerCarriesPackets() {
        self.network.address = "198.19.0.7"
        self.network.ranges = ["198.18.0.0/24", "198.19.0.0/16"]
        #expect(self.network.confirmedIP == NodeIP(ipv4: IPAddress(ipv4: 0xC613_0007)))
        #expect(self.network.ownRange == CIDR("198.19.0.0/16"))
        self.network.state = .waiting
        #expect(self.network.confirmedIP == nil && self.network.nodeIP != nil)
    }

    @Test mutating func anAgentIsGivenAControllersOwnAddress() {
        self.network.nodes = ["10.0.0.11", "fd00::11"]
        #expect(self.network.apiserver == HostPort("10.0.0.11:6443"))
        self.network.apiservers = [.init(addr: "10.96.0.1:443", way: .intercepted), .init(addr: "10.0.0.11:7443", way: .tunnel)]
        #expect(self.network.apiserver == HostPort("10.0.0.11:7443"))
        #expect(self.network.apiserversForAgent(endpointHost: "10.96.0.1").map(\.description) == ["10.0.0.11:7443"])
    }

    @Test mutating func onlyAnAbsentControllerIsExpectedWhileOthersAreInvited() {
        self.network.problems = [
            .init(.sideEffect, about: "a", "hidden"), .init(.outOfReach, about: "b", "gateway"),
            .init(.refusedPort, about: "c", "refused"),
        ]
        let others = [
            NodeAddressStatus("d", carrier: .init(.worker, "w2")).with(.offline, "not linked"),
            NodeAddressStatus("e").with(.noServer, "no server"), NodeAddressStatus("f").with(.strayNode, "stray"),
        ]
        #expect(self.network.setupWarnings(others: others, awaitsControllers: true) == ["a: hidden", "b: gateway", "f: stray"])
        #expect(self.network.setupWarnings(others: others, awaitsControllers: false).contains("e: no server"))
    }
}
