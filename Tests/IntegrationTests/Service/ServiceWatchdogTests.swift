import TestKit
import Testing

extension Integration {
    /// A hung process is killed and restarted.
    @Suite("Under systemd: watchdog", .enabled(if: SystemdPair.isAvailable, "run by scripts/test-systemd"))
    struct ServiceWatchdogTests {
        /// Shorter than in the units, to keep the test fast.
        private static let interval = ["WatchdogSec=2s"]

        @Test(
            "a stopped process, a blocked loop or control plane",
            arguments: ["stop", "block-loop", "block-control"])
        func theServerHangs(how: String) async throws {
            try await SystemdPair.with(dropIns: [.server: Self.interval]) { pair in
                try await self.hang(.server, how, pair)
            }
        }

        /// No stream needs the disk, and a process in uninterruptible sleep cannot even be killed.
        @Test("an unresponsive disk causes no stream loss")
        func theDiskHangs() async throws {
            try await SystemdPair.with(dropIns: [.server: Self.interval]) { pair in
                let stream = try await pair.open(port: pair.forwardPort)
                try await pair.inject("block-disk", .server)
                try await Task.sleep(for: .seconds(6))
                try await pair.talk(on: stream)
                #expect(try await pair.number("NRestarts", of: .server) == 0)
            }
        }

        @Test("a client that hangs", arguments: ["stop", "block-loop"])
        func theClientHangs(how: String) async throws {
            try await SystemdPair.with(dropIns: [.client: Self.interval]) { pair in
                try await self.hang(.client, how, pair)
            }
        }

        private func hang(_ unit: Topology.Role, _ how: String, _ pair: SystemdPair) async throws {
            let before = try await pair.property("MainPID", of: unit)
            if how == "stop" {
                try await pair.systemctl("kill", "-s", "STOP", unit.name)
            } else {
                try await pair.inject(how, unit)
            }
            // The watchdog interval, plus the time to kill it (possibly with a core dump), plus the restart delay.
            try await pair.expect("NRestarts", "1", of: unit, within: .seconds(20))
            try await pair.expect("ActiveState", "active", of: unit)
            #expect(try await pair.property("MainPID", of: unit) != before)
            let said = try await pair.journal("UNIT=\(unit.name)").contains {
                $0.contains("Watchdog timeout") || $0.contains("Watchdog request")
            }
            #expect(said, "systemd says that it was the watchdog")
            try await pair.waitForTunnel(within: .seconds(30))
        }

        @Test("a busy process is left alone")
        func aBusyProcess() async throws {
            try await SystemdPair.with(dropIns: [.server: Self.interval]) { pair in
                let end = ContinuousClock.now + .seconds(6)
                while ContinuousClock.now < end {
                    let stream = try await pair.open(port: pair.forwardPort)
                    try await stream.write([UInt8](repeating: 7, count: 1 << 20))
                    _ = try await stream.read(1 << 20)
                    try await stream.close()
                }
                #expect(try await pair.number("NRestarts", of: .server) == 0)
                let margin = try await AdminAccess(socket: Topology.Role.server.socket)
                    .metric("gotunnel_watchdog_margin_ratio{which=\"lowest\"}")
                #expect((margin ?? 0) > 0)
            }
        }
    }
}
