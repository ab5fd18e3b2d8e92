import Foundation
import TestKit
import Testing

extension Integration {
    /// How the programs use the kernel's TCP stack and the resolver.
    @Suite struct NetworkTests {
        /// Every kernel allows reno for every user, and none has it as its default.
        @Test(arguments: ["reno", "auto", "unheard_of"])
        func linksUseTheCongestionControlThatIsChosen(setting: String) async throws {
            let line = "congestion_control: \(setting)"
            try await TunnelPair.with(TunnelSetup(server: line, client: line)) { pair in
                let wanted = setting == "auto" ? "bbr" : setting
                let isOffered = try Self.sysctl("ipv4/tcp_allowed_congestion_control").contains(wanted[...])
                let expected = isOffered ? wanted : try Self.sysctl("ipv4/tcp_congestion_control").joined()
                for admin in [pair.serverAdmin, pair.clientAdmin] {
                    #expect(try await admin.status()["process"]["congestion_control"].text == expected)
                }
                let filter = "( sport = :\(pair.linkPort) or dport = :\(pair.linkPort) )"
                let sockets = try await Command.output(of: [Programs.installed("ss"), "-Htin", "state", "established", filter])
                #expect(sockets.split(whereSeparator: \.isWhitespace).count { $0 == expected } == 2, "\(sockets)")
                #expect(try pair.client.log.contains("modprobe tcp_\(wanted)") == !isOffered)
            }
        }

        @Test func theSocketMayBeNamedBeforeTheCommand() async throws {
            try await TunnelPair.with { pair in
                let socket = pair.clientAdmin.socket
                let text = try await Command.output(of: [Programs.ctl, "--socket", socket, "status"])
                let json = try JSON(try await Command.output(of: [Programs.ctl, "--json", "--socket=\(socket)", "status"]))
                #expect(text.hasPrefix("worker-1: client") && json["kind"].text == "client")
            }
        }

        /// A fixed buffer limits the bytes per round trip. 0.0.0.0 stands in for a non-loopback address.
        @Test func theKernelSizesReceiveBuffersBeyondLoopback() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(services: ["one": echo.port]), waits: false) { pair in
                let forward = try pair.forward("one")
                for (file, port) in [("server.yaml", echo.port), ("client.yaml", forward)] {
                    try pair.folder.write(file, pair.folder.read(file).replacing("127.0.0.1:\(port)", with: "0.0.0.0:\(port)"))
                }
                try await pair.startServer()
                try pair.startClient()
                try await pair.whenReady()
                let stream = try await TestConnection.connect(port: forward)
                try await stream.write("a")
                #expect(try await stream.readText(1) == "a")
                let fixed = min(256 << 10, Int(try Self.sysctl("core/rmem_max").joined()) ?? 0) * 2
                for (state, filter) in [("established", "dport = :\(echo.port)"), ("listening", "sport = :\(forward)")] {
                    let socket = try await Command.output(of: [Programs.installed("ss"), "-Htmn", "state", state, filter])
                    #expect(socket.contains(",rb") && !socket.contains(",rb\(fixed),"), "\(socket)")
                }
                try await stream.write("b")
            }
            await echo.stop()
        }

        /// The name resolves to a new address and the old one stops working. With a restart the server is also a new process.
        @Test(.needsMounting, arguments: [false, true])
        func aSessionFollowsItsServersName(isRestarted: Bool) async throws {
            let echo = try await TestServer.echo()
            let setup = TunnelSetup(services: ["one": echo.port], client: "resume_window: [10m, 10m]", hasProxy: true)
            try await TunnelPair.with(setup, waits: false) { pair in
                let old = try #require(pair.proxy)
                let new = try await FaultProxy.start(to: pair.linkPort, at: ("127.0.0.2", old.port))
                let hosts = try pair.folder.write("hosts", "127.0.0.1 tunnel.test\n")
                let text = pair.folder.read("client.yaml")
                try pair.folder.write("client.yaml", text.replacing("127.0.0.1:\(old.port)", with: "tunnel.test:\(old.port)"))
                try await pair.startServer()
                let script = "mount --bind \"$1\" /etc/hosts && exec \"$2\" --config \"$3\""
                let arguments = ["--mount", "sh", "-c", script, "sh", hosts, try Programs.client, pair.clientConfig]
                try await ChildProcess.start([Programs.installed("unshare")] + arguments, name: "client", in: pair.folder).use {
                    _ in
                    let admin = pair.clientAdmin
                    try await eventually("a link", within: .seconds(30)) { try await admin.isReady() }
                    let stream = try await TestConnection.connect(port: try pair.forward("one"))
                    try await stream.write("a")
                    #expect(try await stream.readText(1) == "a")
                    try await old.refuse(true)
                    try await old.breakAll(.reset)
                    if isRestarted {
                        try pair.server.signal(SIGKILL)
                        _ = try await pair.server.exit()
                        try await pair.startServer()
                    }
                    try pair.folder.write("hosts", "127.0.0.2 tunnel.test\n")
                    // Sooner than the periodic lookup, which runs once a minute.
                    try await eventually("a link at the new address", within: .seconds(45)) {
                        try await admin.status()["links"].items.contains {
                            $0["state"].text == "active" && $0["addr"].text?.contains("127.0.0.2") == true
                        }
                    }
                    if isRestarted {
                        #expect(try await stream.ending() == .reset)
                    } else {
                        try await stream.write("b")
                        #expect(try await stream.readText(1) == "b")
                    }
                }
                await new.stop()
            }
            await echo.stop()
        }

        private static func sysctl(_ name: String) throws -> [Substring] {
            let file = try #require(FileHandle(forReadingAtPath: "/proc/sys/net/\(name)"))
            return String(decoding: try file.read(upToCount: 4_096) ?? Data(), as: UTF8.self).split(
                whereSeparator: \.isWhitespace)
        }
    }
}
