import ClusterAPI
import NIOCore
import Testing

@testable import ClusterCore
@testable import ClusterEtcd

@Suite("The etcd engine")
struct EtcdEngineTests {
    @Test("the term is the revision of the leader key, and a repeated request gets the same port")
    func assigns() throws {
        var world = EtcdWorld(.etcd)
        let (_, followers) = try world.roles()
        let port = try world.assign("w1", at: followers[0])
        #expect(port.token.term == world.etcd.keys[.leader].map { UInt64($0.revision) })
        #expect(try world.assign("w1", at: followers[1]) == port)
        #expect(world.names.allSatisfy { world.clients(at: $0) == ["w1"] && world.waiting(at: $0).isEmpty })
    }

    @Test("one of two servers goes on alone")
    func survivor() throws {
        var world = EtcdWorld(.etcd, names: ["a", "b"])
        let (leader, followers) = try world.roles()
        let first = try world.assign("w1", at: leader)
        world.crash(leader)
        let second = try world.assign("w2", at: followers[0])
        #expect(second.port != first.port && second.token > first.token)
    }

    @Test("a leader that is cut off from etcd steps down, and is served through its peers")
    func cutOffFromEtcd() throws {
        var world = EtcdWorld(.etcd)
        let (leader, _) = try world.roles()
        world.servers[leader]?.reachesEtcd = false
        _ = try world.assign("w1", at: leader)
        world.run(.seconds(1))
        #expect(world.leaders.count == 1 && world.leaders != [leader] && world.clients(at: leader) == ["w1"])
        #expect(world.waiting(at: leader).contains("cannot lead") && world.waiting(at: leader).contains("connection refused"))
    }

    @Test("a leader that is cut off from its peers leaves the key to them")
    func cutOffFromPeers() throws {
        var world = EtcdWorld(.etcd)
        let (leader, followers) = try world.roles()
        world.disconnect(leader)
        _ = try world.assign("w1", at: followers[0])
        #expect(world.leaders != [leader])
    }

    @Test("a server that restarts without etcd has its ports and records at once")
    func restartsWithoutEtcd() throws {
        var world = EtcdWorld(.etcd)
        _ = try world.assign("w1", at: "a")
        #expect(world.administer(.create(["k"]), at: "a") == .done)
        world.run(.seconds(1))
        for name in world.names {
            world.crash(name)
            world.servers[name]?.reachesEtcd = false
        }
        world.start("b")
        #expect(world.clients(at: "b") == ["w1"] && world.servers["b"]?.records == ["k": [1]])
    }

    @Test("the leadership goes to the server that was named")
    func transfer() throws {
        var world = EtcdWorld(.etcd)
        let target = try world.roles().followers[1]
        #expect(world.administer(.transfer(target), at: "a") == .done)
        world.run(.milliseconds(500))
        #expect(world.leaders == [target])
    }

    @Test("what a restored snapshot lacks is written back")
    func restore() throws {
        var world = EtcdWorld(.etcd)
        let snapshot = world.etcd
        #expect(world.administer(.transfer(nil), at: "a") == .done)
        let first = try world.assign("w1", at: "a")
        world.restore(snapshot)
        let second = try world.assign("w2", at: "a")
        #expect(second.port != first.port && second.token.term > first.token.term && world.etcd.keys[.port(first.port)] != nil)
    }

    @Test("tokens also rise if the only server that is up after a restore has missed the latest terms")
    func restoreWithStaleServer() throws {
        var world = EtcdWorld(.etcd)
        let (leader, followers) = try world.roles()
        let snapshot = world.etcd
        world.crash(followers[0])
        for _ in 0..<20 { world.etcd.apply([KeyChange(key: .freed(1))]) }
        #expect(world.administer(.transfer(nil), at: leader) == .done)
        let first = try world.assign("w1", at: leader)
        for name in world.names { world.crash(name) }
        world.restore(snapshot)
        world.start(followers[0])
        #expect(try world.assign("w2", at: followers[0]).token > first.token)
    }

    @Test("a key that is deleted or damaged by hand is written again", arguments: [nil, ByteBuffer(string: "x")])
    func repair(value: ByteBuffer?) throws {
        var world = EtcdWorld(.etcd)
        let key = EtcdKey.port(try world.assign("w1", at: "a").port)
        let original = world.etcd.keys[key]?.value
        world.etcd.apply([KeyChange(key: key, value: value)])
        world.run(.seconds(2))
        #expect(world.etcd.keys[key]?.value == original && world.names.allSatisfy { world.clients(at: $0) == ["w1"] })
    }

    @Test("an emptied prefix is filled again only when an operator asks")
    func emptied() throws {
        var world = EtcdWorld(.etcd)
        let port = try world.assign("w1", at: "a")
        #expect(world.administer(.bootstrap, at: "a") == .refused("etcd already holds this cluster"))
        world.restore(EtcdModel())
        world.run(.seconds(3))
        #expect(world.leaders.isEmpty && world.waiting(at: "b").contains("gotunnelctl cluster init"))
        #expect(world.administer(.bootstrap, at: "b") == .done)
        #expect(try world.assign("w1", at: "c") == port)
    }

    @Test("a server with a mistyped prefix never leads there")
    func mistypedPrefix() throws {
        var world = EtcdWorld(.etcd)
        let name = try world.roles().followers[0]
        world.crash(name)
        world.servers[name]?.prefix = "/gotunel/"
        world.start(name)
        world.run(.seconds(3))
        #expect(world.administer(.bootstrap, at: name)?.refusal.contains("finds this cluster in etcd") == true)
        #expect(world.prefixes["/gotunel/"]?.keys.isEmpty == true && world.waiting(at: name).contains("is empty"))
    }

    @Test("a new cluster does not take over the prefix of another")
    func foreignPrefix() {
        let other = EtcdWorld(.etcd).etcd
        var world = EtcdWorld(.etcd, names: ["x", "y"]) { $0.etcd = other }
        #expect(world.administer(.bootstrap, at: "x")?.refusal.contains("belongs to the cluster") == true)
        #expect(world.leaders.isEmpty && world.etcd.keys[.head] == other.keys[.head])
    }

    @Test("servers that have all lost their disks get the cluster back from etcd")
    func lostDisks() throws {
        var world = EtcdWorld(.etcd)
        let port = try world.assign("w1", at: "a")
        for name in world.names {
            world.crash(name)
            world.servers[name]?.disk = nil
        }
        for name in world.names { world.start(name) }
        #expect(try world.assign("w1", at: "b") == port)
    }
}
