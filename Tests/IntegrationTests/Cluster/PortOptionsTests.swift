import Glibc
import NIOCore
import NIOPosix
import TestKit
import Testing

private let otherAddress = "127.0.0.9"

extension Integration {
    /// Unix targets, ranges, `bind`, PROXY headers and UDP, with nginx as the target. The client is linked to the first of two
    /// servers, and only the second offers services.
    @Suite struct PortOptionsTests {
        private static let caller = "127.0.0.77"

        @Test func everyOptionWorksThroughARelayAndAfterAnUpgrade() async throws {
            let setup = GroupSetup(servers: 2, isCluster: true, listed: [1], links: 1)
            try await ServerGroup.with(setup, waits: false) { group in
                let echo = try await Self.udpEcho()
                defer { echo.close(promise: nil) }
                let site = try Site(group, udpTarget: try #require(echo.localAddress?.port))
                let nginx = try await Nginx.start(port: Ports.free(), isTLS: true, servers: site.nginx, in: group.folder)
                do { try await self.check(site, nginx) } catch { Issue.record(error) }
                await nginx.stop()
            }
        }

        private func check(_ site: Site, _ nginx: ChildProcess) async throws {
            let (group, first) = (site.group, site.group.servers[0])
            try site.write(allowsBind: false)
            try await group.start(group.servers)
            try group.startClient()
            try await self.checkHeaders(site)
            try await self.checkUDP(site)

            let exposures = try await group.clientAdmin.status()["exposures"].items
            let refusal = exposures.first { $0["name"].text == "bound" }?["reason"].text
            #expect(refusal?.hasSuffix("\(otherAddress) is not allowed: add it to server.exposures.allow_bind") == true)
            #expect(exposures.filter { $0["protocol"].text == "udp" }.map { $0["name"].text } == ["echo"])
            #expect(!Ports.isListening(site.bound))
            try site.write(allowsBind: true)
            try first.signal(SIGHUP)
            try await Self.expectHeader(at: "http://\(otherAddress):\(site.bound)")

            for admin in [first.admin, group.clientAdmin] { #expect(try await admin.ctl("upgrade").end == .exit(0)) }
            try await self.checkUDP(site)
            try await Self.expectHeader(at: "http://\(otherAddress):\(site.bound)")
            #expect(
                try await Self.get("http://\(first.bind):\(site.bound)").end == .exit(7), "nothing listens at the default address"
            )

            let services = try await group.servers[1].admin.status()["services"].items
            #expect(services.map { $0["healthy"].bool } == [true, true])
            #expect(!nginx.log.contains("[error]"), "health checks send a valid header")
        }

        private func checkHeaders(_ site: Site) async throws {
            let group = site.group
            for server in group.servers { try await Self.expectHeader(at: "http://\(server.bind):\(group.mapped)") }
            try await Self.expectHeader(at: "https://127.0.0.1:\(group.forward)")
            let range = try await eventually("the dynamic ports of the range", within: .seconds(30)) {
                let rows = try await group.clientAdmin.status()["exposures"].items.filter {
                    $0["name"].text?.hasPrefix("range") == true
                }
                return rows.allSatisfy { $0["port"].int != nil } ? rows : nil
            }
            #expect(range.map { $0["target"].text } == site.range.map { "127.0.0.1:\($0)" })
            for row in range { try await Self.expectHeader(at: "http://127.0.0.1:\(try #require(row["port"].int))") }

            // nginx closes its Unix socket after this response, which must arrive as EOF and not as a reset.
            let connection = try await TestConnection.connect(port: group.mapped)
            try await connection.write("GET / HTTP/1.0\r\n\r\n")
            #expect(try await connection.ending() == .finished)
            try await connection.close()
        }

        /// The UDP ports have the numbers of the TCP ports above.
        private func checkUDP(_ site: Site) async throws {
            let group = site.group
            for (host, port) in group.servers.map({ ($0.bind, group.mapped) }) + [("127.0.0.1", group.forward)] {
                let address = try SocketAddress(ipAddress: host, port: port)
                try await eventually("a UDP echo from \(address)", within: .seconds(30)) { try await Self.isEchoed(by: address) }
            }
        }

        private static func get(_ url: String) async throws -> CommandResult {
            try await Command.result(of: [
                Programs.installed("curl"), "-sk", "-m5", "--noproxy", "*", "--interface", self.caller, url,
            ])
        }

        /// Waits until nginx answers with the caller's address and the one in the URL.
        private static func expectHeader(at url: String) async throws {
            let answer = try await eventually("an answer from \(url)", within: .seconds(30)) {
                let result = try await self.get(url)
                return result.end == .exit(0) ? result.output : nil
            }
            #expect(answer == "\(self.caller) \(url.split(separator: "/")[1])")
        }

        private static func udpEcho() async throws -> any Channel {
            try await DatagramBootstrap(group: testLoops).channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(EchoHandler()) }
            }.bind(host: "127.0.0.1", port: 0).get()
        }

        private static func isEchoed(by address: SocketAddress) async throws -> Bool {
            typealias Datagram = AddressedEnvelope<ByteBuffer>
            let socket = try await DatagramBootstrap(group: testLoops).bind(host: self.caller, port: 0) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<Datagram, Datagram>(wrappingChannelSynchronously: channel)
                }
            }
            let timeout = socket.channel.eventLoop.scheduleTask(in: .seconds(1)) { socket.channel.close(promise: nil) }
            defer { timeout.cancel() }
            return try await socket.executeThenClose { inbound, outbound in
                let datagram = Datagram(remoteAddress: address, data: ByteBuffer(repeating: 7, count: 1_400))
                try await outbound.write(datagram)
                for try await reply in inbound { return reply.remoteAddress == address && reply.data == datagram.data }
                return false
            }
        }
    }
}

extension Integration.PortOptionsTests {
    fileprivate struct Site {
        let group: ServerGroup
        let udpTarget: Int
        let tls: Int
        let bound: Int
        /// Two consecutive ports.
        let range: [Int]

        init(_ group: ServerGroup, udpTarget: Int) throws {
            (self.group, self.udpTarget, self.tls, self.bound) = try (group, udpTarget, Ports.free(), Ports.free())
            var range = try [Ports.free(), Ports.free()]
            while range[1] != range[0] + 1 { range = try [range[1], Ports.free()] }
            self.range = range
        }

        private var socket: String { "unix:" + self.group.folder["web.sock"] }

        var nginx: String {
            let listens = [self.socket, "127.0.0.1:\(self.tls) ssl"] + self.range.map { "127.0.0.1:\($0)" }
            return """
                server {
                  \(listens.map { "listen \($0) proxy_protocol;" }.joined())
                  ssl_certificate "\(self.group.folder["web/tls.crt"])";
                  ssl_certificate_key "\(self.group.folder["web/tls.key"])";
                  return 200 "$proxy_protocol_addr $proxy_protocol_server_addr:$proxy_protocol_server_port";
                }
                """
        }

        func write(allowsBind: Bool) throws {
            let group = self.group
            let ports = (group.pickable + [group.mapped, self.bound]).map(String.init).joined(separator: ", ")
            try group.write(group.servers[0]) { server in
                server.services = []
                let allowed = allowsBind ? otherAddress : ""
                server.extraLines = ["exposures: {ports: [\(ports)], allow_bind: [\(allowed)]}"]
            }
            try group.write(group.servers[1]) { server in
                server.exposurePorts = (group.pickable + [group.mapped, self.bound]).map(String.init)
                let health = "health: {type: https, insecure: true, interval: 200ms, unhealthy_after: 1}"
                server.services = [
                    .init(name: "echo", target: "127.0.0.1:\(self.udpTarget)", extraLines: ["protocol: udp"]),
                    .init(name: "tls", target: "127.0.0.1:\(self.tls)", extraLines: ["proxy_protocol: v1", health]),
                ]
            }
            var client = Topology.Client(id: "client", name: ServerGroup.clientName, servers: [group.servers[0].address])
            client.extraLines =
                """
                links: 1
                health_check_interval: 200ms
                forwards:
                  - {listen: "127.0.0.1:\(group.forward)", service: tls}
                  - {listen: "127.0.0.1:\(group.forward)", service: echo, protocol: udp}
                exposures:
                  - {name: unix, target: "\(self.socket)", remote_port: \(group.mapped), proxy_protocol: v2}
                  - {name: echo, target: "127.0.0.1:\(self.udpTarget)", remote_port: \(group.mapped), protocol: udp}
                  - {name: range, target: "127.0.0.1:\(self.range[0])-\(self.range[1])", remote_port: 0,
                     proxy_protocol: v1}
                  - {name: bound, target: "\(self.socket)", remote_port: \(self.bound), proxy_protocol: v1,
                     bind: \(otherAddress)}
                """.lines
            try group.deployment.configure(client)
        }
    }
}
