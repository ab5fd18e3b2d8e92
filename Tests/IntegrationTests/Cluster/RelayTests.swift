import Foundation
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// The client is linked to server-2 only, so connections to server-1 or server-3 are relayed.
    @Suite struct RelayTests {
        @Test func bytesAndEndingsPassThrough() async throws {
            let bulk = try await onThread { try PlainSocket.listen() }
            defer { bulk.close() }
            let target = try await TestListener.start()
            let ports = (bulk: try Ports.free(), raw: try Ports.free())
            var setup = Self.setup
            setup.exposures = [Self.exposure("bulk", bulk.port, ports.bulk), Self.exposure("raw", target.port, ports.raw)]
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [ports.bulk, ports.raw])
                try await Self.expectBulk(8 << 20, ports.bulk, bulk)
                try await Self.expectHalfCloses(ports.raw, target)
                try await Self.expectResets(ports.raw, target)
                #expect(
                    try await group.servers[0].admin.status()["clients"].int == 0,
                    "expected no link with \(group.servers[0].name)")
                // Nothing has leaked.
                for server in group.servers {
                    try await eventually("no stream at \(server.name)") { try await server.admin.status()["streams"].int == 0 }
                }
            }
            await target.stop()
        }

        /// The relayed streams are reset at both ends; nothing else is affected.
        @Test func aKilledServerResetsWhatItRelayed() async throws {
            let target = try await TestListener.start()
            let port = try Ports.free()
            var setup = Self.setup
            setup.exposures = [Self.exposure("raw", target.port, port)]
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [port])
                let (near, far) = try await Self.join(port, target)
                try await near.write("before the end")
                #expect(try await far.readText(14) == "before the end")
                try await group.servers[1].kill()
                #expect(try await near.ending(within: .seconds(20)) == .reset)
                #expect(try await far.ending(within: .seconds(20)) == .reset)
                // The client fails over to another server, and the port reaches it again.
                let (again, targetAgain) = try await eventually("the port to lead to the client", within: .seconds(30)) {
                    try await Self.join(port, target)
                }
                try await again.write("again")
                #expect(try await targetAgain.readText(5) == "again")
                try await again.close()
                try await targetAgain.close()
            }
            await target.stop()
        }

        /// While the client's server sees it as absent, connections to other servers are held, as they are at that server.
        @Test func aClientThatIsSilentForAMomentIsWaitedFor() async throws {
            let target = try await TestListener.start()
            let port = try Ports.free()
            var setup = Self.setup
            setup.exposures = [Self.exposure("raw", target.port, port)]
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [port])
                try group.client.signal(SIGSTOP)
                async let joined = Self.join(port, target)
                // Longer than the server waits for an answer.
                try await Task.sleep(for: .seconds(3))
                try group.client.signal(SIGCONT)
                let (near, far) = try await joined
                try await near.write("late")
                #expect(try await far.readText(4) == "late")
                try await near.close()
                try await far.close()
            }
            await target.stop()
        }

        /// The relaying server is killed: only the streams through it are lost.
        @Test func aKilledRelayIsNotMissedByOthers() async throws {
            let target = try await TestListener.start()
            let port = try Ports.free()
            var setup = Self.setup
            setup.exposures = [Self.exposure("raw", target.port, port)]
            setup.hasExposure = true
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [port, group.mapped])
                let kept = try await CountedStream.open(port: group.forward)
                let (near, far) = try await Self.join(port, target)
                try await group.servers[0].kill()
                // The kernel decides how a killed process's sockets are closed, so nothing is asserted about the near end.
                _ = try await near.ending(within: .seconds(20))
                // Sooner than the data session's 5 s timeout, because its server is known to be dead.
                #expect(try await far.ending(within: .seconds(4)) == .reset)
                try await kept.goesOn()
                try await group.whenMapped([group.mapped], at: group.others(than: group.servers[0]))
                #expect(try await kept.finish() == .whole)
            }
            await target.stop()
        }

        /// A draining server waits for relayed streams as it does for those of its own clients.
        @Test func aServerThatStopsWaitsForWhatItRelays() async throws {
            let target = try await TestListener.start()
            let port = try Ports.free()
            var setup = Self.setup
            setup.exposures = [Self.exposure("raw", target.port, port)]
            setup.server += "\ndrain_timeout: 20s"
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [port])
                let (near, far) = try await Self.join(port, target)
                #expect(try await group.servers[0].admin.status()["streams"].int == 1)
                try group.servers[0].signal(SIGTERM)
                try await Task.sleep(for: .seconds(1))
                try await near.write("still here")
                #expect(try await far.readText(10) == "still here")
                try await near.close()
                try await far.close()
                #expect(try await group.servers[0].program.exit(within: .seconds(15)) == .exit(0))
                #expect(try !group.servers[0].program.log.contains("drain deadline reached"))
            }
            await target.stop()
        }

        /// A relay needs two file descriptors, and must not take them from the process's reserve.
        @Test func relaysLeaveTheLastFilesAlone() async throws {
            let target = try await TestListener.start()
            let port = try Ports.free()
            var setup = Self.setup
            setup.exposures = [Self.exposure("raw", target.port, port)]
            try await ServerGroup.with(setup) { group in
                try await Self.whenRelayed(group, ports: [port])
                // Another server requests many streams from it over one link.
                let server = try group.servers[1].program
                try await server.allowDescriptors(more: 40)
                var streams: [TestConnection] = []
                // Connections without a file descriptor are reset, possibly before the connect completes.
                for _ in 0..<40 { if let stream = try? await TestConnection.connect(port: port) { streams.append(stream) } }
                // libdispatch inspects its threads every second.
                try await Task.sleep(for: .milliseconds(2_500))
                #expect(server.isRunning)
                for stream in streams { try await stream.close() }
            }
            await target.stop()
        }

        /// The client's server has no backend. Other servers do, but the client cannot reach them.
        @Test func aServiceIsReachedThroughAPeer() async throws {
            var setup = Self.setup
            // A client whose server lacks a backend links to another server if it can, and then nothing is relayed.
            setup.server = "advertise: [\"127.0.0.1:\(try Ports.free())\"]"
            try await ServerGroup.with(setup) { group in
                try await group.agreement()
                #expect(try await group.whoAnswers() === group.servers[1])
                let old = try await CountedStream.open(port: group.forward)
                await group.servers[1].backend.stop()
                try await eventually("a backend beside another server", within: .seconds(20)) {
                    try await group.whoAnswers() !== group.servers[1]
                }
                try await eventually("the client to try another server", within: .seconds(20)) {
                    try group.client.log.contains("cannot reach server")
                }
                let stream = try await CountedStream.open(port: group.forward)
                await group.servers[0].backend.stop()
                try await eventually("the only backend that is left", within: .seconds(20)) {
                    try await group.whoAnswers() === group.servers[2]
                }
                #expect(try await group.linked().map(\.name) == [group.servers[1].name])
                try await group.servers[1].backend.startAgain()
                try await eventually("the nearest backend", within: .seconds(20)) {
                    try await group.whoAnswers() === group.servers[1]
                }
                #expect(try await [old, stream].finish() == [.whole, .whole])
            }
        }
    }
}
