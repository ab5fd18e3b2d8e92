import Addresses
import Settings
import Testing

@testable import TunnelClient

/// Several servers behind one address.
@Suite struct LinkPlanSharedAddressTests {
    private let servers = ["server-1", "server-2", "server-3"]

    /// Linked to `server-1` at an address that all three servers announce.
    private func script(links: Int = 2) throws -> (PlanScript, Endpoint) {
        var script = PlanScript(links: links, [try literal(9)])
        let balancer = try script.dials(1)[0]
        script.begin(balancer, server: 1)
        #expect(script.pass(.seconds(10)).isEmpty)
        script.plan.setServers(self.servers, sharing: [balancer.entry], now: script.now, using: &script.rng)
        return (script, balancer)
    }

    @Test func eachMissingLinkAsksForAnotherServer() throws {
        var (script, balancer) = try self.script(links: 8)
        let dialled = script.dials()
        #expect(Set(dialled) == [balancer.asking(for: "server-2"), balancer.asking(for: "server-3")])
    }

    @Test func aServerThatFailsIsFollowedByTheNext() throws {
        var (script, _) = try self.script()
        let first = try script.dials(1)[0]
        script.fail(first)
        #expect(Set([first.server, try script.dials(1)[0].server]) == ["server-2", "server-3"])
    }

    @Test func aMoveAsksForItsServer() throws {
        var (script, balancer) = try self.script(links: 1)
        let isKnown = script.plan.demand(server: "server-3", addresses: [balancer.entry])
        #expect(isKnown)
        #expect(script.dials() == [balancer.asking(for: "server-3")])
    }

    @Test func aServerThatTookOverTheAddressIsDialledBesideTheOldSession() throws {
        var script = PlanScript(links: 1, [try literal(9)])
        let address = try script.dials(1)[0]
        script.begin(address, server: 1)
        script.lose(address)
        script.plan.markShared(address, with: "server-4", now: script.now, using: &script.rng)
        #expect(script.pass(.milliseconds(100)).map(\.endpoint) == [address.asking(for: "server-4")])
    }

    @Test(arguments: [1, 3])
    func anAnnouncedNameIsSharedOnlyIfItHasOneAddress(addresses: Int) throws {
        let name = try #require(HostPort("tunnel.example.org:17000"))
        var script = PlanScript([name])
        script.plan.setServers(self.servers, sharing: [name], now: script.now, using: &script.rng)
        script.resolved(name, (1...addresses).map { "10.0.0.\($0):17000" })
        #expect(script.plan.endpoints.compactMap(\.server) == (addresses == 1 ? self.servers : []))
    }

    @Test func theDirectoryFindsTheAddressesOfSeveralServers() throws {
        let (shared, own) = (try literal(9), try literal(2))
        var directory = ServerDirectory(configured: [shared])
        let servers: [ServerAnnouncement.Server] = [
            .init(name: "b", addresses: [shared, own]), .init(name: "a", addresses: [shared]), .init(name: "", addresses: []),
        ]
        for announcer in ["a", "b"] {
            directory.learn(.init(version: 1, servers: servers), from: announcer, instance: "1", at: 0)
        }
        #expect(directory.sharedAddresses == [shared] && directory.serverNames == ["a", "b"])
    }
}
