import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// A drained server has the only path to a client, so the others still relay streams to it.
    @Suite struct LateStreamTests {
        @Test func streamsThatComeAfterADrainHaveTimeToFinish() async throws {
            let setup = GroupSetup(
                servers: 2, server: "drain_timeout: 20s", hasExposure: true, isCluster: true, listed: [2], links: 1)
            try await ServerGroup.with(setup, waits: false) { group in
                try await group.start(group.servers)
                let near = group.servers[1]
                let line = try near.program.logLines.first { $0.contains("server certificate") }
                let pin = try #require(line?.firstMatch(of: /sha256=([0-9a-f:]+)/)?.output.1)
                // The client trusts no other server, so it stays where it is.
                var pinned = setup
                pinned.client = "links: 1\nserver_pins: [\"\(pin)\"]"
                try group.writeClient(pinned)
                try group.startClient()
                try await eventually("the mapped port of server-1 to answer", within: .seconds(30)) {
                    try await group.isMapped(at: group.servers[0])
                }
                let drained = try await near.admin.ctl("drain", "--wait")
                #expect(drained.end == .exit(0), "\(drained)")
                let stream = try await CountedStream.open(port: group.mapped)
                try near.signal(SIGTERM)
                try await Task.sleep(for: .milliseconds(500))
                try await stream.goesOn()
                #expect(try await stream.finish() == .whole)
                #expect(try await near.program.exit(within: .seconds(15)) == .exit(0))
            }
        }
    }
}
