import ClusterAPI
import Daemon
import Logging
import NIOCore
import TunnelPackets
import TunnelSession
import TunnelTransport
import TunnelWire

/// Assembles the components of one event loop, and does what concerns several of them. Bound to the loop.
final class ServerLoop {
    let environment: TransportEnvironment
    let sessions: SessionTable
    let relay: RelayService
    let routes: ClientRoutes
    let ports: LoopPorts
    let egress: EgressService
    let dispatcher: StreamDispatcher
    /// Nil without `node_network`.
    private(set) var packets: PacketSwitch?
    private let index: Int
    private let shared: SharedState

    /// One for each loop of the group, and the pinger that they share.
    static func make(on group: any EventLoopGroup, _ shared: SharedState) async throws -> (PerLoop<ServerLoop>, WorkerPinger) {
        let eventLoops = Array(group.makeIterator())
        let loops = PerLoop<ServerLoop>()
        let tables = PerLoop<SessionTable>()
        let relays = PerLoop<RelayService>()
        let pinger = WorkerPinger(directory: shared.directory, sessions: tables, relays: relays)
        let environments = PerLoop<TransportEnvironment>()
        let sharedPorts = SharedPorts(
            directory: shared.directory, offline: shared.missingWorkers, sessions: tables, environments: environments)
        var made: [NIOLoopBound<ServerLoop>] = []
        for (index, eventLoop) in eventLoops.enumerated() {
            let loop = eventLoop.submit {
                NIOLoopBound(
                    ServerLoop(on: eventLoop, index: index, of: eventLoops.count, shared, pinger, tables, sharedPorts),
                    eventLoop: eventLoop)
            }
            made.append(try await loop.get())
        }
        loops.fill(with: made)
        tables.fill(with: await loops.bound { $0.sessions })
        relays.fill(with: await loops.bound { $0.relay })
        environments.fill(with: await loops.bound { $0.environment })
        return (loops, pinger)
    }

    private init(
        on eventLoop: any EventLoop, index: Int, of count: Int, _ shared: SharedState, _ pinger: WorkerPinger,
        _ tables: PerLoop<SessionTable>, _ sharedPorts: SharedPorts
    ) {
        let rules = shared.rules
        let directory = shared.directory
        let logger = shared.logger
        let environment = TransportEnvironment(
            eventLoop: eventLoop, budget: shared.budget, metrics: shared.metrics, isHedging: !Faults.isOn(.hedgingOff))
        let peers = PeerPool(proof: shared.proof, logger: logger) { [proof = shared.proof] name, owner in
            let setup = PeerSession.Setup(
                address: { directory.address(of: name).map { ($0.host, Int($0.port)) } ?? ("", 0) },
                dialer: { proof.dialer(on: eventLoop) }, configuration: rules.current.peerSession, environment: environment,
                loop: index)
            return PeerSession(setup, owner: owner, rng: SystemRandomNumberGenerator())
        }
        let dispatcher = StreamDispatcher(
            access: shared.access, services: shared.services, directory: directory, sessions: tables, peers: peers,
            pods: shared.podInterception, refusals: shared.refusals, environment: environment,
            isAfterHandoff: shared.inherited?.handoff != nil)
        self.routes = ClientRoutes(directory: directory, environment: environment, peers: peers)
        self.ports = LoopPorts(
            rules: rules, directory: directory, inherited: shared.inherited?.sockets, environment: environment, logger: logger,
            callers: shared.callers, sharedPorts: sharedPorts,
            isHome: { Placement.loop(key: Placement.key(client: $0), count: count) == index })
        weak var packets: PacketSwitch?
        self.sessions = SessionTable(
            instance: shared.instance, admission: shared.admission,
            refusals: shared.refusals,
            environment: environment,
            ClientSession.Dependencies(
                access: shared.access, services: shared.services, servers: shared.servers, routing: shared.routing,
                directory: directory,
                ports: self.ports, routes: self.routes, logger: logger,
                serve: { dispatcher.serve($0, of: $1, $2, forClient: $3) },
                forward: { packets?.forward($0, from: .worker($1)) }, inquiries: shared.inquiries))
        self.relay = RelayService(
            loop: index, instance: shared.instance, rules: rules, cluster: shared.cluster, proof: shared.proof,
            directory: directory, outbound: peers, routes: self.routes, dispatcher: dispatcher, environment: environment
        ) { message, peer in
            switch message.readableBytesView.first {
            case FleetReport.kind: shared.fleetInbox.add(report: message, from: peer)
            case PingMessage.kind: pinger.received(message, from: peer)
            default: shared.cluster.post(.received(message, from: peer))
            }
        }
        self.egress = EgressService(
            rules: rules, table: shared.routing, sessions: tables, metrics: shared.egressMetrics, environment: environment,
            logger: logger)
        self.environment = environment
        self.dispatcher = dispatcher
        self.index = index
        self.shared = shared
        if let nodes = shared.routing.nodes, let device = shared.nodeDevice {
            let routes = LoopPacketRoutes(nodes: nodes, routing: shared.routing, sessions: self.sessions, relay: self.relay)
            self.packets = PacketSwitch(loop: index, routes: routes, device: device.packets)
            packets = self.packets
            self.relay.onPackets = { packets?.forward($0, from: .peer) }
        }
        LoopLag.watch(environment)
    }

    // MARK: Streams

    /// Of all sessions, with clients and with servers.
    var drivers: [SessionDriver] { self.sessions.unordered.map(\.driver) + self.relay.drivers }

    /// The streams of clients, and the relayed ones that begin or end here. One that passes from session to session counts once.
    func streamCount(includingEgress: Bool) -> Int {
        let ofClients = self.sessions.unordered.map { session in
            session.driver.streamCount { destination, _ in includingEgress || !destination.isAddress }
        }
        return ofClients.reduce(0, +) + self.relayedStreamCount(includingEgress: includingEgress)
    }

    /// The same without visiting every client's session, at the price of lagging by one iteration of the event loop.
    var recentStreamCount: Int {
        let ofClients = self.environment.countedStreams - self.relay.drivers.map(\.countedStreams).reduce(0, +)
        return ofClients + self.relayedStreamCount(includingEgress: true)
    }

    private func relayedStreamCount(includingEgress: Bool) -> Int {
        self.relay.drivers.reduce(0) { count, driver in
            count
                + driver.streamCount { destination, isOpenedHere in
                    switch destination {
                    case .service: !isOpenedHere
                    case .exposure: isOpenedHere
                    case .address: isOpenedHere && includingEgress
                    // A drain does not wait for it: its session resumes through another server.
                    case .link: false
                    }
                }
        }
    }

    /// Whether ending the sessions now would cut a stream short.
    func isBusy(includingEgress: Bool) -> Bool {
        self.streamCount(includingEgress: includingEgress) > 0 || (includingEgress && self.egress.connectionCount > 0)
            || self.drivers.contains(where: \.hasUnconfirmedData)
    }

    // MARK: Periodic work

    func startTimers() {
        let eventLoop = self.environment.eventLoop
        let loop = NIOLoopBound(self, eventLoop: self.environment.eventLoop)
        eventLoop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            loop.value.sessions.tick()
            loop.value.relieveMemory()
            loop.value.resetAbandonedConnections()
        }
        eventLoop.scheduleRepeatedTask(initialDelay: .seconds(10), delay: .seconds(10)) { _ in loop.value.routes.dropIdle() }
    }

    /// Ends the session that starves all others of memory, if it is on this loop.
    private func relieveMemory() {
        let budget = self.environment.budget
        let rules = self.shared.rules.current.session
        let pressure = budget.pressure
        let holdings = pressure == .none ? [] : self.sessions.all.map { (session: $0, bytes: $0.driver.snapshot().heldBytes) }
        let most = holdings.max { $0.bytes < $1.bytes }
        let isDue = self.shared.relief.withLock { $0.look(at: pressure, loop: self.index, largest: most?.bytes ?? 0) }
        guard let most, isDue, MemoryRelief.isHoarder(most.bytes, limit: budget.limit, rules) else { return }
        self.shared.logger.warning(
            "memory_budget is nearly exhausted; ending the session of the client that holds the most",
            metadata: most.session.logMetadata.merging(["held_bytes": "\(most.bytes)", "limit": "\(budget.limit)"]) { $1 })
        most.session.driver.end(
            .closedHere(.busy, "this session held \(most.bytes) bytes, and the server's memory budget is nearly exhausted"))
    }

    /// Resets the connections that a failed target leaves unanswered while a healthy one exists: a kubelet would wait 45 s on
    /// them. A target that is draining and still answers keeps its own.
    private func resetAbandonedConnections() {
        for service in self.shared.services.snapshot where service.targets.contains(where: \.hasFailed) {
            let name = service.settings.name
            let hasHealthyPeer = !self.shared.directory.servers(offering: name, healthy: true).isEmpty
            // Servers that are not a cluster know of each other only through their clients.
            let sessions = self.sessions.unordered.map { ($0.driver, $0.routing.healthyElsewhere.contains(name)) }
            var count = 0
            for (driver, hasAlternative) in sessions + self.relay.inbound.values.map({ ($0.driver, false) }) {
                count += driver.resetUnanswered(to: .service(name), after: service.settings.health.resetAfter) { lease in
                    service.isAbandoned(
                        (lease as? TargetConnections.Lease)?.target, isHealthyElsewhere: hasHealthyPeer || hasAlternative)
                }
            }
            guard count > 0 else { continue }
            self.shared.logger.warning(
                "resetting unanswered connections to an unhealthy target",
                metadata: ["service": "\(name)", "streams": "\(count)"])
        }
    }

    // MARK: Lifecycle

    /// Closes the mapped ports and tells the clients to open new streams elsewhere.
    func drain(deadline: Duration) {
        self.ports.closeAll()
        for session in self.sessions.all { session.driver.drain(deadline: deadline, reason: "the server is draining") }
    }

    func undrain() {
        self.ports.openAll()
        for session in self.sessions.all { session.driver.undrain() }
    }

    /// Ends whatever the current credentials and policy would not admit.
    /// - Parameter clients: the names that a change concerns; nil for all.
    func review(_ clients: [String]?, _ filter: RegistryFilter) {
        self.sessions.reviewAccess(of: clients)
        self.relay.reviewStreams(
            offered: Set(self.shared.services.snapshot.map(\.settings.name)), self.shared.access.current, filter)
        guard clients == nil else { return }
        self.relay.reviewLinks()
        self.ports.reviewAll()
    }

    func freeze() -> FrozenLoop {
        var frozen = FrozenLoop()
        // Freeze routes and egress before the sessions: a connection that is not a stream yet withdraws its OPEN from them.
        frozen.openings = self.routes.freeze()
        frozen.splices = self.egress.freeze()
        self.sessions.freeze(into: &frozen)
        self.relay.freeze(into: &frozen)
        return frozen
    }

    @discardableResult
    func stop() -> ClosingLinks {
        var closing = ClosingLinks()
        for session in self.sessions.all { closing.add(session.driver) }
        for (_, driver) in self.relay.sessions { closing.add(driver) }
        let end = SessionEnd.closedHere(.shutdown, "the server is stopping")
        self.egress.stop()
        for session in self.sessions.all { session.driver.end(end) }
        self.relay.stop(end)
        self.ports.closeAll()
        // Resets the connections that wait for a client.
        self.routes.each { $0.close() }
        return closing
    }
}

extension PerLoop<ServerLoop> {
    /// Returns when the CLOSE frames have gone out. Each loop waits for its own links, because the loops end one by one.
    func stop() async {
        await withDiscardingTaskGroup { tasks in
            for loop in self.all {
                tasks.addTask {
                    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                        loop.post {
                            $0.stop().whenClosed(within: .milliseconds(50), on: loop.eventLoop) { continuation.resume() }
                        }
                    }
                }
            }
        }
    }

    func streamCount(includingEgress: Bool) async -> Int {
        await self.map { $0.streamCount(includingEgress: includingEgress) }.reduce(0, +)
    }

    func recentStreamCount() async -> Int { await self.map { $0.recentStreamCount }.reduce(0, +) }
}
