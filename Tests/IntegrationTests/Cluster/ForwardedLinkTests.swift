import TestKit
import Testing

extension Integration {
    /// A session resumes through any server of a cluster.
    @Suite struct ForwardedLinkTests {
        /// The client reaches each server through a proxy, and the servers reach each other directly.
        @Test(arguments: [true, false])
        func streamsGoOnThroughAnotherServerUntilThePathReturns(isRefused: Bool) async throws {
            let setup = GroupSetup(
                servers: 2, client: "heartbeat_interval: 250ms\nheartbeat_timeout: 2s", hasExposure: true, isCluster: true)
            try await ServerGroup.with(setup, waits: false) { group in
                try await group.deployment.insertProxies()
                try group.deployment.advertiseProxies()
                try await Self.start(group)
                let server = try await group.active()
                let streams = try await group.streams(1, at: server)
                var proxy = try #require(server.proxy)
                if isRefused { await proxy.stop() } else { try await proxy.pause() }
                try await Self.whenForwarded(true, to: server, in: group)
                try await streams.goOn()
                try await group.whenMapped([group.mapped])
                if isRefused {
                    proxy = try await FaultProxy.start(to: server.linkPort, at: ("127.0.0.1", proxy.port))
                } else {
                    try await proxy.heal()
                }
                try await Self.whenForwarded(false, to: server, in: group)
                #expect(try await streams.finish() == [.whole])
                await proxy.stop()
            }
        }

        @Test(.long) func behindABalancerOnlyTheDeathOfTheServerEndsAStream() async throws {
            let setup = GroupSetup(client: "resume_window: [30s, 30s]", isCluster: true)
            try await ServerGroup.with(setup, waits: false) { group in
                let first = try await group.deployment.insertBalancer()
                try await Self.start(group)
                let server = try await group.active()
                let streams = try await group.streams(1, at: server)
                for _ in 0..<4 {
                    try await first.breakAll(.reset)
                    try await streams.goOn()
                }
                // Long enough for several refusals, of which two end a session at a server's own address.
                await first.stop()
                try await Task.sleep(for: .seconds(1))
                // The new balancer reaches only another server, so the link must be forwarded.
                let other = try #require(group.servers.first { $0 !== server })
                let second = try await FaultProxy.start(to: other.linkPort, at: ("127.0.0.1", first.port))
                try await Self.whenForwarded(true, to: server, in: group)
                try await streams.goOn()
                for admin in [other.admin, server.admin, group.clientAdmin] {
                    #expect(try await admin.ctl("upgrade").end == .exit(0))
                    try await streams.goOn()
                }
                // The client cannot tell this from a frozen server, so the stream waits for the resume window.
                try await server.kill()
                #expect(try await streams.finish() == [.reset])
                try await group.whenLinked(to: group.servers.filter { $0 !== server })
                await second.stop()
            }
        }

        private static func start(_ group: ServerGroup) async throws {
            try await group.start(group.servers)
            try await group.agreement()
            try group.startClient()
            try await group.whenReady()
        }

        private static func whenForwarded(_ isForwarded: Bool, to server: GroupServer, in group: ServerGroup) async throws {
            try await eventually("a \(isForwarded ? "forwarded" : "direct") link to \(server.name)", within: .seconds(30)) {
                let link = try await group.link(to: server)
                return ["active", "standby"].contains(link["state"].text)
                    && (link["reason"].text?.hasPrefix("forwarded") == true) == isForwarded
            }
        }
    }
}
