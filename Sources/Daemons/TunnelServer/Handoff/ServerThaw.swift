import Daemon
import Identity
import Logging
import NIOCore
import Systemd
import TunnelSession
import TunnelTransport
import TunnelWire

/// Restores the sessions and connections of a handoff in a server that does not listen yet.
struct ServerThaw: Sendable {
    /// The records that it understands.
    static let kinds: Set<HandoffKind> = [.client, .inbound, .outbound, .openings, .splices, .clusterState]

    /// Told how many connections were lost.
    private typealias Completion = @Sendable (Int) -> Void

    let handoff: IncomingHandoff
    let rules: ServerRules
    let loops: PerLoop<ServerLoop>
    let logger: Logger
    private let pairs = SharedPairs()

    init(handoff: IncomingHandoff, rules: ServerRules, loops: PerLoop<ServerLoop>, logger: Logger) {
        self.handoff = handoff
        self.rules = rules
        self.loops = loops
        self.logger = logger
    }

    /// An invalid session loses only its own streams; an unreadable record loses the rest of the handoff. Lost streams are
    /// reset, and the server starts either way.
    func run() async {
        do {
            try await self.readAll()
        } catch {
            self.logger.error(
                "the handoff is unreadable; its remaining connections are reset",
                metadata: .event(.handoffFailed).with("reason", "\(error)"))
        }
    }

    private func readAll() async throws {
        var input = try self.handoff.input(Self.kinds)
        while let record = try input.next() {
            switch record.kind {
            case .client: await self.thaw(try record.document(FrozenClient.self), try input.readDriver())
            case .inbound, .outbound:
                let session = (try record.document(FrozenPeer.self), try input.readDriver(), try input.readGossipChannel())
                await self.thaw(session, isInbound: record.kind == .inbound)
            case .openings: await self.thaw(openings: try input.readConnections())
            case .splices: await self.thaw(splices: try input.readConnections())
            default: break
            }
            Faults.crash(ifOn: .crashInThaw)
        }
    }

    private func thaw(_ client: FrozenClient, _ frozen: FrozenDriver) async {
        await self.run(on: self.loops.home(of: client.name), frozen.connections.count) { loop, done in
            guard let secret = SessionSecret(client.secret), loop.sessions.admit() else { return self.lose(frozen, done) }
            loop.sessions.thaw(client, secret: secret, driver: try self.driver(frozen, self.rules.session, on: loop, done))
        }
    }

    private func thaw(_ session: FrozenPeerSession, isInbound: Bool) async {
        let (peer, frozen, gossip) = session
        // With fewer CPUs there are fewer loops, and the peer would not find its session on another one.
        guard self.loops.all.indices.contains(peer.loop) else {
            self.lose(frozen) { self.handoff.outcome.lose($0) }
            return
        }
        await self.run(on: self.loops.all[peer.loop], frozen.connections.count) { loop, done in
            guard let secret = SessionSecret(peer.secret) else { return self.lose(frozen, done) }
            let driver = try self.driver(frozen, self.rules.peerSession, on: loop, done)
            if isInbound {
                loop.relay.add(
                    PeerInbound(
                        id: peer.session, server: peer.server, instance: peer.instance, secret: secret, driver: driver,
                        gossip: GossipChannel(thawing: gossip)))
                driver.resumeAfterThaw()
            } else {
                let ticket = ResumeTicket(server: peer.instance, session: peer.session, secret: secret)
                loop.relay.outbound.thaw(peer.server, driver, ticket: ticket, gossip: gossip)
            }
        }
    }

    /// Connections to mapped ports that are not streams yet are opened like new ones.
    private func thaw(openings: [FrozenConnection]) async {
        for opening in openings {
            guard case .exposure(let client, let name) = opening.open.destination, let cookie = opening.socket?.cookie,
                let descriptor = self.handoff.sockets.takeStream(cookie)
            else { continue }
            await self.run(on: self.loops.home(of: client), 1) { loop, done in
                opening.thaw(descriptor, loop.environment) { socket in
                    if let socket {
                        loop.sessions.open(PortHolder(client: client, exposure: name), for: socket, source: opening.open.source)
                    }
                }
                done(0)
            }
        }
    }

    private func thaw(splices connections: [FrozenConnection]) async {
        let loops = self.loops.all
        for index in 0..<connections.count / 2 {
            await self.run(on: loops[index % loops.count], 2) { loop, done in
                Splice.thaw(
                    connections[2 * index], connections[2 * index + 1], environment: loop.environment, pairs: self.pairs,
                    descriptor: { self.handoff.sockets.takeStream($0.cookie) },
                    completion: { splice in
                        if let splice { loop.egress.start(splice) }
                        done(splice == nil ? 2 : 0)
                    })
            }
        }
    }

    private func driver(
        _ frozen: FrozenDriver, _ configuration: SessionConfiguration, on loop: ServerLoop, _ done: @escaping Completion
    ) throws -> SessionDriver {
        do {
            return try SessionDriver.thaw(
                frozen, configuration: configuration, environment: loop.environment, pairs: self.pairs,
                descriptor: { Faults.isOn(.loseSockets) ? nil : self.handoff.sockets.takeStream($0.cookie) }, completion: done)
        } catch {
            self.pairs.lose(frozen)
            throw error
        }
    }

    /// Gives up a frozen session. Its connections stay in the socket pool, and are reset with all other unclaimed ones.
    private func lose(_ frozen: FrozenDriver, _ done: Completion) {
        self.pairs.lose(frozen)
        done(frozen.connections.count)
    }

    /// Waits until `body` calls its completion. If it throws, all its `connections` are lost.
    private func run(
        on loop: NIOLoopBound<ServerLoop>, _ connections: Int,
        _ body: @escaping @Sendable (ServerLoop, @escaping Completion) throws -> Void
    ) async {
        let lost = await withCheckedContinuation { continuation in
            loop.post { loop in
                do {
                    try body(loop) { continuation.resume(returning: $0) }
                } catch {
                    self.logger.error("\(error)", metadata: .event(.handoffFailed))
                    continuation.resume(returning: connections)
                }
            }
        }
        guard lost > 0 else { return }
        self.handoff.outcome.lose(lost)
        self.logger.error(
            "connections are missing from the handoff; their streams were reset",
            metadata: .event(.handoffFailed).with("streams", "\(lost)"))
    }
}
