import Daemon
import Foundation
import Identity
import Logging
import NIOCore
import Settings
import Testing
import TunnelSession
import TunnelTransport
import TunnelWire

@testable import TunnelServer

/// A real server, for the components that work on its sessions and its cluster.
struct InProcessServer {
    static let secret = String(repeating: "b", count: 64)
    private static let token = String(repeating: "a", count: 64)

    let server: GotunnelServer
    let port: Int
    let directory: String

    static func run(_ body: (InProcessServer) async throws -> Void) async throws {
        let directory = "\(NSTemporaryDirectory())/server-\(UUID())"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let loaded = try Self.load("", in: directory)
        let logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
        let server = try await GotunnelServer.make(loaded, configEnvironment: Self.environment, logger: logger, threads: 1)
        try await server.cluster.start(loaded.settings)
        let links = try #require(await server.loops.map { $0.dispatcher.links }[0])
        let listener = try await links.bind(host: "127.0.0.1", port: 0, group: .singleton).get()
        let upkeep = Task { await server.enrolment.maintainRecords() }
        do {
            try await body(InProcessServer(server: server, port: listener.localAddress?.port ?? 0, directory: directory))
        } catch {
            Issue.record(error)
        }
        upkeep.cancel()
        await upkeep.value
        try await listener.close()
        await server.cluster.stop()
        await server.loops.map { $0.stop() }
        await server.end()
    }

    private static var environment: ConfigEnvironment {
        ConfigEnvironment(environment: [:], hostName: "c1", userID: geteuid(), files: SystemFiles())
    }

    private static func load(_ keys: String, in directory: String) throws -> LoadedSettings<ServerSettings> {
        let text = """
            server: {addr: "127.0.0.1:1", state_dir: \(directory)/state, token: \(Self.token),
              cluster: {peers: ["127.0.0.1:1"], secret: \(Self.secret)}, \(keys)}
            """
        try text.write(toFile: "\(directory)/server.yaml", atomically: true, encoding: .utf8)
        return try SettingsLoader.loadServer(path: "\(directory)/server.yaml", in: Self.environment)
    }

    func configure(_ keys: String) async throws {
        await self.server.access.use(try Self.load(keys, in: self.directory).settings, self.server.access.credentials.current)
    }

    func connect(_ name: String) async throws -> NIOLoopBound<SessionDriver> {
        let loop = self.server.loops.all[0]
        let key = AuthenticationKey(try Token(Self.token), for: .clientToken)
        let id = WireID(high: 1, low: .random(in: 1...(.max)))
        return try await withCheckedThrowingContinuation { continuation in
            loop.eventLoop.execute {
                let dialer = LinkDialer(
                    eventLoop: loop.eventLoop, tls: self.server.access.credentials.current.peerTLS,
                    party: LocalParty(role: .client, name: name, installation: id, instance: id, software: "test"),
                    credential: .token(key), pins: CertificatePins([]), connectTimeout: .seconds(30))
                dialer.dial(host: "127.0.0.1", port: self.port) { link in
                    let driver = SessionDriver(side: .dialer, configuration: .init(), environment: loop.value.environment)
                    let session = NIOLoopBound(driver, eventLoop: loop.eventLoop)
                    continuation.resume(with: Result { try driver.attach(link.get()) }.map { session })
                }
            }
        }
    }
}

extension NIOLoopBound<SessionDriver> {
    /// Nil if the stream is opened.
    func refusal(of service: String) async throws -> Refusal? {
        let outcome: OpenOutcome = try await withCheckedThrowingContinuation { continuation in
            self.eventLoop.execute {
                do {
                    _ = try self.value.request(Open(destination: .service(service), source: "test")) {
                        if case .ended(let outcome) = $0 { continuation.resume(returning: outcome) }
                    }
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        }
        if case .refused(let refusal) = outcome { return refusal }
        #expect(outcome == .opened)
        return nil
    }
}
