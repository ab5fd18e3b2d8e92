import Addresses
import Kubernetes
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct StrayNodesTests {
    @Test(arguments: [
        ("192.168.1.10", "198.51.100.11", false, true), ("192.168.1.11", "198.51.100.11", false, false),
        ("192.168.1.10", "198.51.100.11", true, false), ("192.168.1.10", "192.168.1.10", true, true),
    ])
    func aNodeWithAWorkersLANAddress(node: String, seenAt: String, isNeighbour: Bool, isNamed: Bool) throws {
        var locator = Locator(port: 0, locals: [.init(address: 0xC0A8_010A, prefixLength: 24)])
        locator.observed = try #require(IPAddress(seenAt)).bytes
        let strays = StrayNodes(nodes: [Node(name: "pi", addresses: [try #require(Host(node))])], locators: ["w1": locator]) {
            _ in isNeighbour
        }
        #expect(strays.rows.contains { $0.reason?.contains("the worker w1") ?? false } == isNamed)
    }
}
