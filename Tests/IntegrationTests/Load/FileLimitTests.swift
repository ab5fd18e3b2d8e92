import Foundation
import TestKit
import Testing

extension Integration.LoadTests {
    /// If no file descriptor is left, libdispatch aborts the process with all its connections.
    @Test func connectionsWaitWhileFilesAreShort() async throws {
        let echo = try await TestServer.echo()
        try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
            let client = try pair.client
            // Eight more than the reserve, which is not for connections.
            try await client.allowDescriptors(more: 40)
            let streams = try await Self.greeting(60, through: pair)
            #expect(try await streams[0].readText(1) == "a")
            // libdispatch inspects its threads every second.
            try await Task.sleep(for: .milliseconds(2_500))
            #expect(client.isRunning)
            let open = try #require(try await pair.clientAdmin.status()["streams"].int)
            #expect(open < 20)
            try await streams[0].close()
            // Each is served once others have closed.
            for stream in streams.dropFirst() {
                #expect(try await stream.readText(1) == "a")
                try await stream.close()
            }
        }
        await echo.stop()
    }

    /// If each closed connection let four new ones in, the file descriptors would run out.
    @Test func theReserveLastsWhileConnectionsEndOneByOne() async throws {
        let echo = try await TestServer.echo()
        try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
            let client = try pair.client
            let limit = try await client.allowDescriptors(more: 48)
            let streams = try await Self.greeting(80, through: pair)
            for (index, stream) in streams.enumerated() {
                #expect(try await stream.readText(1) == "a")
                try await stream.close()
                // Longer than a listener's accept pause, so that it finds one free file descriptor each time.
                if index < 12 { try await Task.sleep(for: .milliseconds(150)) }
                try #require(limit - client.openDescriptors > 20)
            }
            #expect(try await pair.clientAdmin.requiredMetric("gotunnel_accept_pauses_total") > 0)
        }
        await echo.stop()
    }

    @Test(arguments: [false, true])
    func aConnectionThatGetsOneOfTheVeryLastFilesIsReset(isLink: Bool) async throws {
        let echo = try await TestServer.echo()
        try await TunnelPair.with(TunnelSetup(services: ["one": echo.port])) { pair in
            let (program, port) = try isLink ? (pair.server, pair.linkPort) : (pair.client, pair.forward("one"))
            var old: [TestConnection] = []
            // A state file or a health check that was open meanwhile leaves a low number free, which is not in the reserve.
            while try old.count < 16 || !program.hasOnlyLastingDescriptors {
                try #require(old.count < 200)
                old += try await Self.greeting(1, through: pair)
                #expect(try await old.last?.readText(1) == "a")
                try await Task.sleep(for: .milliseconds(20))
            }
            try await program.allowDescriptors(more: 8)
            #expect(try await TestConnection.fate(port: port) == .reset)
            try await program.allowDescriptors(more: 100)
            for stream in old { try await stream.write("a") }
            for stream in old {
                #expect(try await stream.readText(1) == "a")
                try await stream.close()
            }
            // The other side closes a connection only if it has accepted it.
            let next = try await TestConnection.connect(port: port)
            try await next.finish()
            _ = try await next.ending()
        }
        await echo.stop()
    }

    /// Connections to the forward, each of which has sent "a".
    private static func greeting(_ count: Int, through pair: TunnelPair) async throws -> [TestConnection] {
        var streams: [TestConnection] = []
        for _ in 0..<count {
            let stream = try await TestConnection.connect(port: try pair.forward("one"))
            try await stream.write("a")
            streams.append(stream)
        }
        return streams
    }
}

extension ChildProcess {
    /// Whether its file descriptors are numbered without a gap, and none is a file that it is still writing.
    fileprivate var hasOnlyLastingDescriptors: Bool {
        get throws {
            let (files, directory) = (FileManager.default, "/proc/\(self.pid)/fd")
            let numbers = try files.contentsOfDirectory(atPath: directory).compactMap { Int($0) }
            let targets = numbers.map { try? files.destinationOfSymbolicLink(atPath: "\(directory)/\($0)") }
            return numbers.max() == numbers.count - 1 && targets.allSatisfy { $0?.contains(".new-") == false }
        }
    }
}
