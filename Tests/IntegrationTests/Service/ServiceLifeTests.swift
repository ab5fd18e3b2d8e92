import TestKit
import Testing

extension Integration {
    /// Start, status, stop, reload and exit codes: what is reported to systemd and how it reacts.
    @Suite("Under systemd: lifecycle", .enabled(if: SystemdPair.isAvailable, "run by scripts/test-systemd"))
    struct ServiceLifeTests {
        @Test("started means listening, as the service's own user")
        func startedMeansListening() async throws {
            try await SystemdPair.with(starts: [.server]) { pair in
                try await TestConnection.connect(port: pair.linkPort).close()
                #expect(try await pair.property("StatusText", of: .server) == "single server, 0 clients, 0 streams")
                let pid = try await pair.property("MainPID", of: .server)
                let user = try await Command.output(of: ["/usr/bin/stat", "-c", "%U", "/proc/\(pid)"])
                #expect(user == "gotunnel\n")
            }
        }

        @Test("a port in use is retried until it is free")
        func aTakenPort() async throws {
            try await SystemdPair.with(starts: []) { pair in
                let blocker = try await TestServer.echo(port: pair.linkPort)
                _ = try? await pair.systemctl("start", "--no-block", Topology.Role.server.name)
                try await eventually("two attempts") { try await pair.number("NRestarts", of: .server) >= 2 }
                #expect(try await pair.property("ActiveState", of: .server) == "activating")
                await blocker.stop()
                try await pair.expect("ActiveState", "active", of: .server)
            }
        }

        @Test("an invalid configuration causes no restart")
        func aWrongConfiguration() async throws {
            try await SystemdPair.with(starts: []) { pair in
                try pair.configure(.server, extra: ["no_such_key: 1"])
                let result = try await Command.result(of: ["/usr/bin/systemctl", "start", Topology.Role.server.name])
                #expect(result.end != .exit(0))
                #expect(try await pair.property("ExecMainStatus", of: .server) == "78")
                try await Task.sleep(for: .seconds(1.5))
                #expect(try await pair.property("ActiveState", of: .server) == "failed")
                #expect(try await pair.number("NRestarts", of: .server) == 0)
            }
        }

        @Test("a client that every server refuses is restarted after a delay, and recovers once they accept it")
        func aWrongToken() async throws {
            try await SystemdPair.with(starts: [.server]) { pair in
                try writeFile("/etc/gotunnel/secrets/other", otherToken, mode: 0o600)
                try pair.configure(.client, extra: ["token_file: $CREDENTIALS_DIRECTORY/secret_other"])
                let begin = ContinuousClock.now
                _ = try? await pair.systemctl("start", Topology.Role.client.name)
                try await pair.expect("ExecMainStatus", "77", of: .client)
                // As if the servers had been given its token.
                try writeFile("/etc/gotunnel/secrets/other", sampleToken, mode: 0o600)
                try await pair.waitForTunnel(within: .seconds(40))
                #expect(ContinuousClock.now - begin > .seconds(9))
            }
        }

        @Test("a crashed service is restarted", arguments: ["kill", "exit"])
        func crashes(how: String) async throws {
            try await SystemdPair.with { pair in
                if how == "kill" {
                    try await pair.systemctl("kill", "-s", "KILL", Topology.Role.server.name)
                } else {
                    try await pair.inject("exit-70", .server)
                }
                try await pair.expect("NRestarts", "1", of: .server)
                try await pair.waitForTunnel()
            }
        }

        @Test("the status line tracks the state")
        func statusLine() async throws {
            try await SystemdPair.with { pair in
                try await pair.expect("StatusText", "single server, 1 client, 0 streams", of: .server)
                let stream = try await pair.open(port: pair.forwardPort)
                try await pair.expect("StatusText", "single server, 1 client, 1 stream", of: .server)
                try await pair.expect("StatusText", "1 link: controller-1 active; 1 stream", of: .client)
                try await stream.close()
                try await pair.expect("StatusText", "single server, 1 client, 0 streams", of: .server)
            }
        }

        @Test("stop drains: a stream continues until it ends by itself")
        func stopDrains() async throws {
            try await SystemdPair.with { pair in
                let stream = try await pair.open(port: pair.mappedPort)
                try await pair.systemctl("stop", "--no-block", Topology.Role.server.name)
                try await pair.expect("ActiveState", "deactivating", of: .server)
                try await eventually("a status that says so") {
                    try await pair.property("StatusText", of: .server).contains("draining")
                }
                try await pair.talk(on: stream)
                try await stream.close()
                try await pair.expect("ActiveState", "inactive", of: .server)
                #expect(try await pair.property("Result", of: .server) == "success")
            }
        }

        @Test("reload applies a valid configuration and rejects an invalid one")
        func reload() async throws {
            try await SystemdPair.with { pair in
                let stream = try await pair.open(port: pair.forwardPort)
                try pair.configure(.server, extra: ["log_level: debug"])
                try await pair.systemctl("reload", Topology.Role.server.name)
                try await eventually("the change in the journal") {
                    try await pair.journal("_SYSTEMD_UNIT=gotunnel-server.service").contains {
                        $0.contains("configuration reloaded")
                    }
                }
                try pair.configure(.server, extra: ["log_levle: debug"])
                await #expect(throws: (any Error).self) { try await pair.systemctl("reload", Topology.Role.server.name) }
                try await eventually("the refusal in the journal") {
                    try await pair.journal("MESSAGE_ID=7f40a65ce6e72798c07e6de95a6a4069").contains { $0.contains("log_levle") }
                }
                try await pair.expect("ActiveState", "active", of: .server)
                try await pair.talk(on: stream)
                try await stream.close()
            }
        }

        @Test("a connection to the link port starts the server and waits for it")
        func socketActivation() async throws {
            try await SystemdPair.with(starts: []) { pair in
                try await pair.activate()
                try await pair.expect("ActiveState", "active", of: .server)
                let stream = try await pair.open(port: pair.forwardPort)
                try await pair.systemctl("restart", Topology.Role.server.name)
                try await pair.talk(on: stream)
                try await stream.close()
                try await pair.systemctl("stop", "gotunnel-server.socket")
            }
        }

        @Test("only the service's own directories are writable")
        func nothingElseIsWritable() async throws {
            try await SystemdPair.with(starts: [.server]) { pair in
                let pid = try await pair.property("MainPID", of: .server)
                func canWrite(_ folder: String) async throws -> Bool {
                    // As root in the service's mount namespace: what is read-only for root is read-only for every user.
                    let command = ["-t", pid, "-m", "--", "/usr/bin/touch", "\(folder)/written"]
                    return try await Command.result(of: ["/usr/bin/nsenter"] + command).end == .exit(0)
                }
                for folder in ["/etc/gotunnel", "/usr", "/var", "/var/lib", "/opt", "/"] {
                    #expect(try await canWrite(folder) == false, "\(folder)")
                }
                for folder in ["/var/lib/gotunnel/server", "/run/gotunnel"] {
                    #expect(try await canWrite(folder), "\(folder)")
                }
            }
        }
    }
}
