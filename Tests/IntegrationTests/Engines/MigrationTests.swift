import TestKit
import Testing

extension Integration.Engines {
    /// `gotunnelctl cluster migrate`, on a cluster that starts with the embedded engine.
    @Suite struct MigrationTests {
        private static var setup: GroupSetup {
            var setup = GroupSetup(engine: .embedded)
            setup.hasEtcd = true
            return setup
        }

        @Test func thereAndBackUnderTraffic() async throws {
            try await ServerGroup.with(Self.setup) { group in
                var migration = try await Migration(group)
                let streams = try await CountedStream.open(1, port: group.forward) + CountedStream.open(1, port: group.mapped)

                for server in group.servers.prefix(2) { try await Self.configureEtcd(server, group) }
                let early = try await group.servers[0].admin.ctl("cluster", "migrate", "etcd")
                #expect(early.end != .exit(0) && early.errorLines.count == 1 && early.errors.contains("server-3"), "\(early)")
                try await Self.configureEtcd(group.servers[2], group)

                // The second visit to etcd finds the keys of the first.
                for engine in [Topology.Engine.etcd, .embedded, .etcd] {
                    try await migration.run(to: engine, running: group.servers)
                    try await streams.goOn()
                }
                let again = try await group.servers[0].admin.ctl("cluster", "migrate", "etcd")
                #expect(again.end == .exit(0), "\(again)")
                #expect(try await streams.finish() == [.whole, .whole])
                try await group.crashAndRestartServers()
                try await migration.expectKept(by: .etcd, at: group.servers)
            }
        }

        @Test func aServerThatWasDownCatchesUp() async throws {
            try await ServerGroup.with(Self.setup) { group in
                var migration = try await Migration(group)
                for server in group.servers { try await Self.configureEtcd(server, group) }
                for (engine, absent) in zip([Topology.Engine.etcd, .embedded], group.servers.dropFirst()) {
                    try await absent.kill()
                    try await migration.run(to: engine, running: group.others(than: absent))
                    try await group.start([absent])
                    try await migration.expectKept(by: engine, at: group.servers)
                }
                // Back on the embedded engine, the cluster needs no etcd and has all its voters.
                for id in EtcdLayout.memberIDs { await group.deployment.kill(id) }
                try await group.agreement(voters: group.servers)
                try await group.failOver()
                try await migration.expectKept(by: .embedded, at: group.servers)
            }
        }

        private static func configureEtcd(_ server: GroupServer, _ group: ServerGroup) async throws {
            try group.write(server) { $0.cluster?.engine = .etcd }
            let result = try await server.admin.ctl("reload")
            #expect(result.end == .exit(0), "\(result)")
        }
    }
}

/// What a cluster has handed out so far, and must keep through every migration.
private struct Migration {
    private let group: ServerGroup
    private let clusterID: String
    private var term: Int
    private var known: Assignments
    private var enrolled = ["edge-0"]

    init(_ group: ServerGroup) async throws {
        let agreement = try await group.agreement()
        try await group.runWorker("a", at: group.servers[0], ports: 1)
        (self.group, self.clusterID, self.term) = (group, agreement.id, agreement.term)
        self.known = try await group.assignments(2)
        try await group.enrol(self.enrolled[0])
        try await group.startEnrolled(self.enrolled[0])
    }

    /// Migrates by a follower's admin socket, while a worker asks for a port. Afterwards it asks for another, and one more
    /// worker joins with an invitation from before.
    mutating func run(to engine: Topology.Engine, running servers: [GroupServer]) async throws {
        let group = self.group
        let leader = try await group.agreement(of: servers, within: ServerGroup.engineTimeout).leader
        let follower = try #require(servers.first { $0 !== leader })
        let count = self.known.count
        let token = try await group.fencingToken(of: "a/p\(count - 1)")
        let newcomer = "edge-\(count)"
        let invitation = try await group.invite(newcomer, at: leader, knownTo: servers)
        async let migrated = follower.admin.ctl("cluster", "migrate", engine.rawValue, within: .seconds(90))
        try await group.runWorker("a", at: group.servers[0], ports: count)
        let result = try await migrated
        try #require(result.end == .exit(0), "\(result)")
        try await group.runWorker("a", at: group.servers[0], ports: count + 1)
        try await group.join(invitation, as: newcomer, at: follower)
        self.enrolled.append(newcomer)

        let now = try await group.assignments(count + 2, at: servers)
        #expect(now.includes(self.known), "\(self.known) became \(now) with \(engine)")
        #expect(try await group.fencingToken(of: "a/p\(count + 1)") > token)
        if engine == .etcd { #expect(try await group.portsInEtcd() == Set(now.values)) }
        (self.known, self.term) = (now, self.term + 1)
        try await self.expectKept(by: engine, at: servers)
    }

    mutating func expectKept(by engine: Topology.Engine, at servers: [GroupServer]) async throws {
        for server in servers {
            try await eventually("\(server.name) to run \(engine)", within: ServerGroup.engineTimeout) {
                try await server.admin.status()["engine"].text == engine.rawValue
            }
        }
        let agreement = try await self.group.agreement(of: servers, least: self.term, within: ServerGroup.engineTimeout)
        #expect(agreement.id == self.clusterID)
        self.term = agreement.term
        #expect(try await self.group.assignments(self.known.count, at: servers) == self.known)
        try await self.group.expectTraffic(through: self.known, at: servers)
        try await self.group.expectEnrolled(self.enrolled, at: servers)
        try await self.group.deployment.waitForLinks(of: self.enrolled[0], count: servers.count)
    }
}
