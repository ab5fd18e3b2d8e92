import TestKit
import Testing

extension Integration {
    /// Handoff between processes, and faults during it: streams either continue or are reset.
    @Suite("Under systemd: handoff", .enabled(if: SystemdPair.isAvailable, "run by scripts/test-systemd"))
    struct ServiceHandoffTests {
        @Test("streams survive restarts and upgrades", arguments: ["restart", "upgrade"], ["server", "client"])
        func streamsGoOn(way: String, who: String) async throws {
            let unit = who == "server" ? Topology.Role.server : .client
            try await SystemdPair.with { pair in
                let streams = [try await pair.open(port: pair.forwardPort), try await pair.open(port: pair.mappedPort)]
                let before = try await pair.property("MainPID", of: unit)
                for _ in 1...3 {
                    try await self.replace(unit, way, pair)
                    for stream in streams { try await pair.talk(on: stream) }
                }
                let after = try await pair.property("MainPID", of: unit)
                #expect((before == after) == (way == "upgrade"))
                #expect(try await pair.number("NFileDescriptorStore", of: unit) == 0)
                // Each end can still close gracefully.
                for stream in streams {
                    try await stream.finish()
                    #expect(try await stream.ending() == .finished)
                }
                try await pair.waitForTunnel()
            }
        }

        @Test(
            "an upgrade after a restart does not inherit systemd's file descriptors a second time",
            arguments: [false, true])
        func anUpgradeAfterARestart(isActivated: Bool) async throws {
            try await SystemdPair.with(starts: isActivated ? [] : [.server, .client]) { pair in
                if isActivated { try await pair.activate() }
                let streams = [try await pair.open(port: pair.forwardPort), try await pair.open(port: pair.mappedPort)]
                for way in ["restart", "upgrade", "upgrade", "restart", "upgrade"] {
                    try await self.replace(.server, way, pair)
                    for stream in streams { try await pair.talk(on: stream) }
                }
                for stream in streams { try await stream.close() }
                if isActivated { try await pair.systemctl("stop", "gotunnel-server.socket") }
            }
        }

        @Test(
            "faults during a handoff reset streams, and the service starts",
            arguments: ["crash-in-freeze", "crash-in-thaw", "damage-handoff", "lose-all-sockets"], ["restart", "upgrade"])
        func faults(fault: String, way: String) async throws {
            try await SystemdPair.with(dropIns: [.server: ["Environment=GOTUNNEL_FAULT=\(fault)"]]) { pair in
                let streams = [try await pair.open(port: pair.forwardPort), try await pair.open(port: pair.mappedPort)]
                try? await self.replace(.server, way, pair)
                try await pair.expect("ActiveState", "active", of: .server)
                for stream in streams { #expect(try await stream.ending(within: .seconds(45)) == .reset) }
                try await pair.waitForTunnel(within: .seconds(40))
            }
        }

        @Test("the new process listens on the currently configured addresses", arguments: ["restart", "upgrade"])
        func anotherAddress(way: String) async throws {
            let ports = [try Ports.free(), try Ports.free()]
            try await SystemdPair.with(starts: []) { pair in
                try pair.configure(.server, extra: ["admin: {addr: \"127.0.0.1:\(ports[0])\"}"])
                for unit in [Topology.Role.server, .client] { try await pair.systemctl("start", unit.name) }
                try await pair.waitForTunnel()
                #expect(try await AdminAccess.request(port: ports[0], "/healthz").status == 200)
                try pair.configure(.server, extra: ["admin: {addr: \"127.0.0.1:\(ports[1])\"}"])
                let stream = try await pair.open(port: pair.forwardPort)
                try await self.replace(.server, way, pair)
                #expect(try await AdminAccess.request(port: ports[1], "/healthz").status == 200)
                #expect(!Ports.isListening(ports[0]))
                try await pair.talk(on: stream)
            }
        }

        @Test("extra listeners reduce the number of connections handed over, but not to zero")
        func manyListeners() async throws {
            try await SystemdPair.with(dropIns: [.client: ["FileDescriptorStoreMax=100"]], starts: []) { pair in
                let forwards = (1...80).map { Topology.Forward(listen: "127.0.1.\($0):\(pair.forwardPort)", service: "echo") }
                try pair.deployment.update { $0.clients[0].forwards += forwards }
                for unit in [Topology.Role.server, .client] { try await pair.systemctl("start", unit.name) }
                try await pair.waitForTunnel()
                var streams: [TestConnection] = []
                for _ in 0..<30 { streams.append(try await pair.open(port: pair.forwardPort)) }
                try await self.replace(.client, "restart", pair)
                // The oldest are kept: 100 slots, minus 82 listeners and the file.
                for stream in streams.prefix(15) { try await pair.talk(on: stream) }
                #expect(try await streams[29].ending() == .reset)
                for stream in streams { try await stream.close() }
            }
        }

        @Test("a program that cannot read the handoff takes over after a drain")
        func anotherFormat() async throws {
            try await SystemdPair.with(dropIns: [.server: ["Environment=GOTUNNEL_FAULT=other-format"]]) { pair in
                let stream = try await pair.open(port: pair.forwardPort)
                let pid = try await pair.property("MainPID", of: .server)
                async let upgraded = Command.result(
                    of: [Programs.ctl, "upgrade", "--socket", Topology.Role.server.socket], within: .seconds(60))
                try await eventually("a drain") { try await pair.property("StatusText", of: .server).contains("draining") }
                try await pair.talk(on: stream)
                try await stream.close()
                #expect(try await upgraded.end == .exit(0))
                #expect(try await pair.property("MainPID", of: .server) == pid)
                try await pair.waitForTunnel(within: .seconds(40))
            }
        }

        @Test("a program that would not start is refused, and nothing changes")
        func aProgramThatWouldNotStart() async throws {
            try await SystemdPair.with { pair in
                let stream = try await pair.open(port: pair.forwardPort)
                try pair.configure(.server, extra: ["no_such_key: 1"])
                let result = try await Command.result(of: [Programs.ctl, "upgrade", "--socket", Topology.Role.server.socket])
                #expect(result.end == .exit(78) || result.end == .exit(69))
                #expect(result.errors.contains("no_such_key"))
                try await pair.talk(on: stream)
                try await stream.close()
            }
        }

        private func replace(_ unit: Topology.Role, _ way: String, _ pair: SystemdPair) async throws {
            if way == "restart" {
                try await pair.systemctl("restart", unit.name)
            } else {
                try await Command.output(of: [Programs.ctl, "upgrade", "--socket", unit.socket], within: .seconds(60))
            }
        }
    }
}
