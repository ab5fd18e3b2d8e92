import Addresses
import Kubernetes
import NIOCore
import Testing
import TunnelWire

@testable import TunnelServer

@Suite struct StrayNodesTests {
    private func strays(
        node: String, claims: [String: String], isLinkSource: Bool = false, isNeighbour: Bool = false,
        earlier: [IPAddress: String] = [:],
        isEnrolled: Bool = false
    ) throws -> StrayNodes {
        let shared = try claims.mapValues { text in
            [RouteClaims.SharedAddress(try #require(IPAddress(text)?.node), isLinkSource: isLinkSource)]
        }
        return StrayNodes(
            nodes: [Node(name: "pi", addresses: [try #require(Host(node))])], sharedAddresses: shared, earlier: earlier,
            isEnrolled: { _ in isEnrolled }, isNeighbour: { _ in isNeighbour })
    }

    @Test(arguments: [
        ("192.168.1.10", false, false, true), ("192.168.1.11", false, false, false),
        ("192.168.1.10", false, true, false), ("192.168.1.10", true, true, true),
    ])
    func aNodeWithAWorkersLANAddress(node: String, isLinkSource: Bool, isNeighbour: Bool, isStray: Bool) throws {
        let strays = try self.strays(
            node: node, claims: ["w1": "192.168.1.10"], isLinkSource: isLinkSource, isNeighbour: isNeighbour)
        #expect(strays.addresses.contains { $0.problem?.message.contains("the worker w1") ?? false } == isStray)
        let answers = Dictionary(uniqueKeysWithValues: strays.suspects.compactMap(\.address).map { ($0, false) })
        #expect(strays.guarded(answers: answers).keys.map(\.description) == (isStray ? [node] : []))
    }

    @Test(arguments: [false, true]) func aPublicAddressIsGuardedOnlyIfTheLinkComesFromIt(isLinkSource: Bool) throws {
        let strays = try self.strays(node: "198.51.100.7", claims: ["w1": "198.51.100.7"], isLinkSource: isLinkSource)
        #expect(strays.addresses.count == 1)
        #expect(strays.suspects.isEmpty)
        #expect(strays.guarded(answers: [:]).isEmpty != isLinkSource)
    }

    @Test func twoHomesWithOneAddressAreBothNamed() throws {
        let strays = try self.strays(node: "192.168.1.10", claims: ["w1": "192.168.1.10", "w2": "192.168.1.10"])
        #expect(strays.addresses.first?.problem?.message.contains("the worker w1 or w2") == true)
    }

    @Test(arguments: [(nil, false), (true, false), (false, true)] as [(Bool?, Bool)])
    func aPrivateAddressIsGuardedOnceNoKubeletAnswersThere(answer: Bool?, isGuarded: Bool) throws {
        let address = try #require(IPAddress("10.0.1.10"))
        let strays = try self.strays(node: "10.0.1.10", claims: ["w1": "10.0.1.10"])
        #expect(strays.guarded(answers: answer.map { [address: $0] } ?? [:]) == (isGuarded ? [address: "w1"] : [:]))
    }

    @Test(arguments: ["192.168.1.10", "198.51.100.7"]) func aNodeStaysGuardedUntilItsWorkerIsRemoved(node: String) throws {
        let earlier = [try #require(IPAddress(node)): "w1"]
        #expect(try self.strays(node: node, claims: [:], earlier: earlier, isEnrolled: true).guarded(answers: [:]) == earlier)
        #expect(try self.strays(node: node, claims: [:], earlier: earlier, isEnrolled: false).guarded(answers: [:]).isEmpty)
        #expect(try self.strays(node: "10.9.9.9", claims: [:], earlier: earlier, isEnrolled: true).guarded(answers: [:]).isEmpty)
    }

    @Test func theClaimsSurviveTheWireUpToTheirLimit() throws {
        var claims = RouteClaims(isNode: true)
        claims.locator = Locator(port: 1, locals: [])
        claims.sharedAddresses = try (1...5).map { .init(try #require(IPAddress("10.0.0.\($0)")?.node), isLinkSource: $0 == 2) }
        var buffer = ByteBuffer()
        claims.write(into: &buffer)
        #expect(claims.sharedAddresses.count == 4)
        #expect(try RouteClaims(reading: &buffer) == claims)
    }
}
