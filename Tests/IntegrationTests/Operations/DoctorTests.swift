import Foundation
import Identity
import TestKit
import Testing

extension Integration {
    /// Each test sets up faults, expects `gotunnelctl doctor` to name their causes, removes them, and expects the checks to pass.
    @Suite struct DoctorTests {
        private static let canMakeNamespaces = (try? Command.run(["unshare", "--net", "--mount", "true"])) != nil

        @Test func aHealthyPairHasNoFaultAndKeepsItsSession() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port], exposures: ["web": echo.port])) { pair in
                let session = try await pair.serverAdmin.json("clients")[0]
                try await TestConnection.connect(port: try pair.forward("one")).use { stream in
                    let client = try await DoctorRun(pair.deployment, "client")
                    let checks = ["configuration", "daemon", "dns", "port", "identity", "clock", "mtu", "expiry", "services"]
                    #expect(client.faults.isEmpty && checks.allSatisfy(client.passes), "\(client)")
                    let server = try await DoctorRun(pair.deployment, "server")
                    #expect(server.faults.isEmpty && ["port", "identity", "quorum"].allSatisfy(server.passes), "\(server)")
                    try await stream.write("still here")
                    #expect(try await stream.readText(10) == "still here")
                }
                let after = try await pair.serverAdmin.json("clients")[0]
                #expect(after["since"] == session["since"] && after["instance"] == session["instance"])
                #expect(try !pair.server.log.contains("handshake failed"))

                let both = try pair.folder.write("both.yaml", pair.folder.read("server.yaml") + pair.folder.read("client.yaml"))
                let text = try await Command.output(of: [Programs.ctl, "doctor", "--config", both])
                #expect(text.hasPrefix("server controller-1 (") && text.contains("\nclient worker-1 ("), "\(text)")
            }
            await echo.stop()
        }

        @Test func configurationDaemonAndPort() async throws {
            try await TunnelPair.with(waits: false) { pair in
                try pair.writeClient(TunnelSetup(client: "dial_timout: 3s"))
                var run = try await DoctorRun(pair.deployment, "client")
                #expect(run.has("fault configuration", "client.yaml:", "did you mean dial_timeout"), "\(run)")

                try pair.writeClient(TunnelSetup(client: "congestion_control: unheard_of"))
                run = try await DoctorRun(pair.deployment, "client")
                #expect(run.passes("configuration") && run.has("fault daemon", "not running"), "\(run)")
                #expect(run.has("fault port", "\(pair.linkPort)", "connection refused") && run.has("skipped clock"), "\(run)")
                #expect(run.has("warning congestion", "modprobe tcp_unheard_of"), "\(run)")

                try pair.writeClient(TunnelSetup(client: "congestion_control: reno"))
                try await pair.startServer()
                try pair.startClient()
                try await pair.whenReady()
                run = try await DoctorRun(pair.deployment, "client")
                #expect(run.faults.isEmpty && ["daemon", "port", "congestion"].allSatisfy(run.passes), "\(run)")
            }
        }

        @Test func wrongTokenNameAndPin() async throws {
            try await TunnelPair.with(waits: false) { pair in
                try await pair.startServer()
                let valid = pair.folder.read("client.yaml")
                let faults = [
                    valid.replacing(pair.folder["token"], with: try pair.folder.write("other", otherToken)):
                        "does not know this token",
                    valid.replacing("worker-1", with: "worker-2"): "not for the client name worker-2",
                    valid + "  server_pins: [\"\(otherToken)\"]\n": "not among server_pins",
                ]
                for (text, cause) in faults {
                    try pair.folder.write("client.yaml", text)
                    let run = try await DoctorRun(pair.deployment, "client")
                    #expect(run.passes("port") && run.has("fault identity", cause), "\(run)")
                }
                try pair.folder.write("client.yaml", valid)
                #expect(try await DoctorRun(pair.deployment, "client").passes("identity"))
            }
        }

        @Test func descriptorLimitAndDeadTarget() async throws {
            let port = try Ports.free()
            let setup = TunnelSetup(services: ["one": port], serviceLines: ["one": "health: {type: tcp, interval: 100ms}"])
            try await TunnelPair.with(setup, waits: false) { pair in
                func waitForService(healthy: Bool) async throws {
                    try await eventually("the health check") {
                        try await pair.serverAdmin.status()["services"][0]["healthy"].bool == healthy
                    }
                }
                try await pair.startServer()
                try await waitForService(healthy: false)
                try await pair.server.allowDescriptors(more: 100)
                var run = try await DoctorRun(pair.deployment, "server")
                #expect(run.has("warning limits", "file descriptors", "LimitNOFILE"), "\(run)")
                #expect(run.has("fault services", "127.0.0.1:\(port)", "refused"), "\(run)")

                let echo = try await TestServer.echo(port: port)
                try await pair.server.allowDescriptors(more: 4_096)
                try await waitForService(healthy: true)
                run = try await DoctorRun(pair.deployment, "server")
                #expect(run.passes("limits") && run.passes("services"), "\(run)")
                await echo.stop()
            }
        }

        @Test func expiredCertificate() async throws {
            try await TunnelPair.with(waits: false) { pair in
                let (pki, yearAgo) = (PKIDirectory(pair.folder["pki"]), Date(timeIntervalSinceNow: -365 * 86_400))
                try pki.initialise(cluster: "test", at: yearAgo)
                func run(validDays: Int) async throws -> DoctorRun {
                    let files = try pki.issue(
                        role: .client, name: "w\(validDays)", hostNames: [], at: yearAgo, validDays: validDays)
                    let tls = "tls: {certificate: \(files.certificate), key: \(files.key), ca: \(pki.authorityCertificate)}"
                    try pair.writeClient(TunnelSetup(client: tls))
                    return try await DoctorRun(pair.deployment, "client")
                }
                #expect(try await run(validDays: 300).has("fault expiry", "client-w300.crt", "expired on", "pki issue"))
                #expect(try await run(validDays: 370).has("warning expiry", "expires in"))
                #expect(try await run(validDays: 800).passes("expiry"))
            }
        }

        @Test func slowClock() async throws {
            try await TunnelPair.with(waits: false) { pair in
                try pair.deployment.start("server", environment: try ClockRate(0.1).environment)
                try await eventually("the clock to fall behind", within: .seconds(60), every: .seconds(1)) {
                    try await DoctorRun(pair.deployment, "client").has("warning clock", "behind", "NTP")
                }
                await pair.deployment.kill("server")
                try await pair.startServer()
                #expect(try await DoctorRun(pair.deployment, "client").passes("clock"))
            }
        }

        @Test func deletedEgressSocket() async throws {
            try await TunnelPair.with(waits: false) { pair in
                let socket = pair.folder["egress.sock"]
                try pair.writeServer(TunnelSetup(server: "egress: {socket: \(socket), allow_uids: [\(geteuid())]}"))
                try await pair.startServer()
                try FileManager.default.removeItem(atPath: socket)
                #expect(try await DoctorRun(pair.deployment, "server").has("fault egress", socket, "nothing listens"))
                await pair.deployment.kill("server")
                try await pair.startServer()
                #expect(try await DoctorRun(pair.deployment, "server").passes("egress"))
            }
        }

        @Test func lostQuorum() async throws {
            try await ServerGroup.with(GroupSetup(isCluster: true), waits: false) { group in
                let (deployment, ids) = (group.deployment, group.deployment.topology.servers.map(\.id))
                func expect(_ what: String, _ condition: (DoctorRun) -> Bool) async throws {
                    try await eventually(what, within: .seconds(60), every: .milliseconds(500)) {
                        let run = try await DoctorRun(deployment, ids[0])
                        return condition(run) ? true : try { throw TestError("\(run)") }()
                    }
                }
                try await group.start(group.servers)
                _ = try await deployment.waitForLeader(among: ids)
                for id in ids.dropFirst() { await deployment.kill(id) }
                try await expect("no quorum") {
                    $0.has("fault quorum", "1 of 3") && $0.has("fault port", group.servers[1].address)
                }
                try await group.start(Array(group.servers.dropFirst()))
                try await expect("a quorum") {
                    $0.faults.isEmpty && ["quorum", "identity", "clock", "mtu"].allSatisfy($0.passes)
                }
            }
        }

        /// The namespaces have no route to a name server.
        @Test(.enabled(if: canMakeNamespaces, "needs root")) func networkFaults() async throws {
            try await TemporaryFolder.with { folder in
                let topology = Topology(servers: 1, clients: 1, network: .namespaces, directory: folder.path)
                let programs = URL(filePath: try Programs.server).deletingLastPathComponent().path
                try await Deployment(topology, programs: programs).use { deployment in
                    try await deployment.startServers()
                    try await Self.cutInOneDirection(deployment)
                    try await Self.hungServer(deployment)
                    try await Self.blackHole(deployment)
                    try await Self.unknownName(deployment, folder)
                }
            }
        }

        /// No echo passes either, so nothing points to a firewall.
        private static func cutInOneDirection(_ deployment: Deployment) async throws {
            try deployment.network?.begin(.cutOneWay(1, 0))
            let run = try await DoctorRun(deployment, "worker-1", timeout: 1)
            #expect(run.has("fault port", "timed out", "pass in both directions on TCP port 17000"), "\(run)")
            try deployment.network?.heal()
            #expect(try await DoctorRun(deployment, "worker-1").passes("port"))
        }

        /// It looks like a black hole at first.
        private static func hungServer(_ deployment: Deployment) async throws {
            deployment.signal("controller-1", SIGSTOP)
            let run = try await DoctorRun(deployment, "worker-1", timeout: 1)
            deployment.signal("controller-1", SIGCONT)
            #expect(run.has("fault port", "does not answer") && run.has("skipped mtu"), "\(run)")
        }

        /// Towards the server it stalls the ClientHello; towards the client, only the padding is sure to be large enough.
        private static func blackHole(_ deployment: Deployment) async throws {
            let hosts = deployment.topology.hosts
            func run(_ command: String, on host: TestHost) throws { try Command.run(host.command(["sh", "-c", command])) }
            // Otherwise a veth passes many segments as one large packet.
            for host in hosts { try run("ip link set eth0 gso_max_segs 1", on: host) }
            for host in hosts {
                let chain = "add table ip f; add chain ip f in { type filter hook input priority 0; }"
                try run("nft '\(chain); add rule ip f in iifname eth0 meta length > 1442 drop'", on: host)
                // With the longer timeout, the server gives the handshake up first.
                let timeout: Int = host.address == hosts[0].address ? 6 : 3
                var report = try await DoctorRun(deployment, "worker-1", timeout: timeout)
                #expect(report.has("fault mtu", "black hole", "mtu 1420") && report.passes("port"), "\(report)")
                try run("ip link set eth0 mtu 1420", on: hosts[1])
                report = try await DoctorRun(deployment, "worker-1")
                #expect(report.passes("mtu"), "\(report)")
                try run("nft delete table ip f", on: host)
                try run("ip link set eth0 mtu 1500", on: hosts[1])
            }
        }

        private static func unknownName(_ deployment: Deployment, _ folder: TemporaryFolder) async throws {
            try deployment.update { $0.clients[0].servers = ["tunnel.test:17000"] }
            let wrapper = ["sh", "-c", "mount --bind \"$0\" /etc/hosts && exec \"$@\"", try folder.write("hosts", "")]
            var run = try await DoctorRun(deployment, "worker-1", wrapper: ["unshare", "--mount"] + wrapper)
            #expect(run.has("fault dns", "tunnel.test cannot be resolved") && run.has("skipped port"), "\(run)")
            try folder.write("hosts", "\(deployment.topology.hosts[0].address) tunnel.test\n")
            run = try await DoctorRun(deployment, "worker-1", wrapper: ["unshare", "--mount"] + wrapper)
            #expect(run.passes("dns") && run.passes("identity"), "\(run)")
        }
    }
}
