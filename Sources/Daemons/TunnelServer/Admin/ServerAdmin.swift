import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Daemon
import FoundationEssentials
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// The server's implementation of the admin API.
struct ServerAdmin: AdminSource {
    private let server: GotunnelServer

    private var shared: SharedState { self.server.shared }
    private var loops: PerLoop<ServerLoop> { self.server.loops }

    init(_ server: GotunnelServer) { self.server = server }

    func readiness() async -> String? { self.server.readinessProblem }

    func status() async throws -> DaemonStatus { .server(await self.serverStatus()) }

    private func serverStatus() async -> ServerStatus {
        let sessions = await self.sessionTotals()
        let problem = self.server.readinessProblem
        let view = await self.shared.cluster.view()
        let isSingle = self.isSingle
        var status =
            ServerStatus(
                name: self.shared.name, role: isSingle ? .single : view.role,
                term: isSingle ? 0 : view.leadership?.term ?? 0,
                leader: isSingle ? nil : view.leadership?.leader, cluster: isSingle ? nil : view.leadership?.cluster?.description,
                voters: isSingle ? [] : view.servers(under: .embedded) ?? [], servers: view.servers(under: .etcd),
                engine: isSingle ? nil : view.leadership?.engine.rawValue,
                engineWarning: view.leadership.flatMap { self.shared.settings.current.engineWarning(running: $0.engine) },
                etcdEndpoint: view.etcdEndpoint, waiting: isSingle ? nil : view.waiting, ready: problem == nil, reason: problem,
                draining: self.shared.admission.isDraining,
                peers: view.peers(besides: self.shared.name, self.shared.directory, findings: await self.server.fleet.findings()),
                clients: sessions.linked + sessions.waiting, clusterClients: self.shared.directory.clientCount,
                streams: await self.loops.recentStreamCount(), services: self.services,
                process: ProcessStatus.current(
                    since: self.server.startedAt, budget: self.shared.budget,
                    handoff: self.shared.inherited?.handoff, tls: self.shared.settings.current.tlsProvider,
                    offload: self.shared.nodeDevice?.offloadMode, interfaces: self.shared.nodeDevice?.interfaces),
                sessions: sessions)
        let settings = self.shared.clusterSettings.current
        status.settingsRevision = settings.revision == 0 ? nil : settings.revision
        status.settingsProblem = settings.problem
        let differences = view.policyDifferences(from: self.shared.name)
        status.policyDifferences = differences.isEmpty ? nil : differences
        status.workers = await self.server.fleet.totals()
        status.workerVersions = await self.server.fleet.versions()
        status.lostVotes = view.lostVotes.isEmpty ? nil : view.lostVotes
        status.committed = [view.committed.era, view.committed.ballot.term, view.committed.ballot.sequence]
        let elections: Int = self.shared.directory.recentElections
        status.recentElections = elections == 0 ? nil : elections
        status.findings = DaemonReport(findings: self.server.fleet.reporter.machineFindings).findings.rows
        status.split = self.shared.split.current.status
        status.acceptsTwoVoters = settings.acceptsTwoVoters ? true : nil
        status.config = URL(filePath: self.server.reloader.path).absoluteURL.path
        status.keyPending = self.server.enrolment.rotation.unpublishedKey == nil ? nil : true
        status.removed = view.suspension == .removed ? true : nil
        status.nodeNetwork = self.server.nodeNetwork.status
        return status
    }

    func nodes() async throws -> [NodeRow] {
        var listing = NodeListing(status: await self.serverStatus(), now: .now())
        listing.ownFindings = await self.server.fleet.reporter.report().findings.rows ?? []
        listing.workers = await self.server.fleet.page(ListQuery()).rows
        listing.dialled = Set(listing.workers.map(\.name).filter { self.shared.enrolment.worker($0)?.place.dial != nil })
        listing.ordinary = self.ordinaryAddresses
        listing.complaint = { name in self.shared.routing.watcher?.withView { $0.node(named: name)?.complaint } }
        let offline: Set<String> = await self.server.fleet.offlineWorkers()
        listing.routes = try await self.server.nodeNetwork.rows(offline: offline) + self.dialledRoutes()
        listing.exposures = try await self.exposures()
        listing.subnets = Dictionary(grouping: try await self.subnets(), by: \.worker)
        let controllers: [String] = [self.shared.name] + listing.status.members + listing.status.peers.map(\.name)
        for name in controllers { listing.controllerAddresses[name] = self.locator.address(ofServer: name)?.description }
        let cutOff: Set<String> = self.shared.routing.nodes?.cutOffNodes.current ?? []
        listing.others = self.locator.nodesWithoutDaemon(besides: Set(controllers + listing.workers.map(\.name))).map {
            NodeListing.OtherNode(name: $0.name, address: $0.address?.description, isCutOff: cutOff.contains($0.name))
        }
        return listing.rows
    }

    private var ordinaryAddresses: [String: String] {
        guard let table = self.shared.routing.nodes?.current else { return [:] }
        var addresses: [String: String] = [:]
        for case (let address, .ordinary(let name)) in table.owners { addresses[name] = "\(address)" }
        for (name, move) in table.moves {
            if let address = move.ownAddress?.node, table.owners[address] != nil { addresses[name] = "\(address)" }
        }
        return addresses
    }

    private var locator: NodeLocator {
        NodeLocator(directory: self.shared.directory, routing: self.shared.routing, store: self.shared.enrolment)
    }

    func clients(_ query: ListQuery) async throws -> Page<ClientRow> {
        await ClientListing(directory: self.shared.directory, routing: self.shared.routing, loops: self.loops).page(query)
    }

    func workers(_ query: ListQuery) async throws -> Page<WorkerRow> { await self.server.fleet.page(query) }

    func exposures() async throws -> [ExposureRow] {
        var rows: [ExposureRow] = await ClusterExposures.rows(self.shared.directory, self.loops)
        // The registry does not say that a session on another server has lost its link.
        let offline: Set<String> = await self.server.fleet.offlineWorkers()
        for index in rows.indices where rows[index].healthy && offline.contains(rows[index].client) {
            rows[index].healthy = false
            rows[index].reason = "its client has no link"
        }
        return rows
    }

    func subnets() async throws -> [SubnetRow] {
        let records: Records = self.shared.enrolment.records
        guard let nodes = self.shared.routing.nodes, !records.keys(in: RecordKind.block.rawValue).isEmpty else { return [] }
        let workers: [WorkerRow] = await self.server.fleet.page(ListQuery()).rows
        let offline: Set<String> = await self.server.fleet.offlineWorkers()
        return SubnetListing(
            records: records, policy: self.shared.rules.current.claims,
            absence: { worker in
                let isAbsent: Bool = offline.contains(worker) || self.shared.routing.packetCarriers(of: worker).isEmpty
                return isAbsent ? "\(worker) is offline" : nodes.problem(of: worker)
            }, findings: Dictionary(workers.map { ($0.name, $0.findings ?? []) }) { $1 }
        ).rows
    }

    func peers() async throws -> [PeerStatus] {
        var peers: [PeerStatus] = await self.shared.cluster.view().peers(
            besides: self.shared.name, self.shared.directory, findings: await self.server.fleet.findings())
        let dialling: [[ServerName]] = await self.loops.map { $0.relay.inbound.values.filter(\.driver.isAttached).map(\.server) }
        for index in peers.indices { peers[index].dialsIn = dialling.joined().contains(peers[index].name) }
        return peers
    }

    func streams() async throws -> [StreamRow] {
        let now = Timestamp.now()
        let rows = await self.loops.map { loop in
            loop.sessions.unordered.flatMap { session in
                session.driver.streamSnapshots().map { StreamRow($0, client: session.name, openedHereBy: .server, now: now) }
            }
        }
        return rows.flatMap { $0 }.sorted { ($0.client, $0.id) < ($1.client, $1.id) }
    }

    func routes() async throws -> [RouteRow] {
        let refused = await self.loops.map { loop in
            loop.sessions.all.flatMap { session in
                session.routing.refused.map {
                    RouteRow(
                        destination: $0.destination, kind: .route, via: .client(session.name), state: .refused,
                        reason: $0.reason)
                }
            }
        }
        var rows: [RouteRow] = RouteRows.of(self.shared.routing, direct: self.shared.rules.current.direct)
        rows += refused.joined()
        rows += self.shared.podInterception?.rows ?? []
        rows += self.shared.routing.pods?.refusedRows ?? []
        let offline: Set<String> = await self.server.fleet.offlineWorkers()
        // A session that waits for its worker's return keeps its routes, but they carry nothing.
        for index in rows.indices where rows[index].state == .ok {
            if let worker = rows[index].client, offline.contains(worker) { rows[index].markOffline(worker) }
        }
        rows += self.server.nodeNetwork.rows(offline: offline) + (try await self.subnets()).compactMap(\.route)
        return rows + (try await self.pathRoutes(offline: offline))
    }

    func nodeNetworkOverview() async throws -> NodeNetworkOverview {
        let offline: Set<String> = await self.server.fleet.offlineWorkers()
        let addresses: [NodeAddressStatus] = self.server.nodeNetwork.addresses(offline: offline)
        let needingEgress: [String] = EgressNeed.all(
            in: self.shared.routing, direct: self.shared.rules.current.direct, addresses: addresses, offline: offline)
        return NodeNetworkOverview(addresses: addresses, needingEgress: needingEgress)
    }

    func paths() async throws -> [PathRow] { await self.server.fleet.paths() }

    private func dialledRoutes() async throws -> [RouteRow] {
        try await self.server.dialer.eventLoop.submit { self.server.dialer.value.rows }.get()
    }

    private func pathRoutes(offline: Set<String>) async throws -> [RouteRow] {
        let dialled: [RouteRow] = try await self.dialledRoutes()
        guard let table = self.shared.routing.nodes?.current else { return dialled }
        let reports: [[(worker: String, report: PathReport?)]] = await self.loops.map { loop in
            loop.sessions.unordered.filter { $0.holdsName && $0.driver.isAttached }.map { ($0.name, $0.routing.paths?.report) }
        }
        return dialled
            + reports.joined().sorted { $0.worker < $1.worker }.flatMap {
                $0.report?.rows(of: $0.worker, in: table, offline: offline) ?? []
            }
    }

    func openTest(target text: String) async throws -> ActionResult {
        guard let target = HostPort(text) else {
            throw AdminError(400, "\"\(PrintableText.clean(text))\" is not host:port; write it like worker-1:10250")
        }
        guard self.server.listener.isListening else {
            throw AdminError(503, "the server is not serving")
        }
        let result = await withCheckedContinuation { continuation in
            self.loops.all[0].run { $0.egress.test(target) { continuation.resume(returning: $0) } }
        }
        switch result {
        case .success(let path): return ActionResult("\(target): connected to \(path)")
        case .failure(let error): throw AdminError(502, "\(target): \(error)")
        }
    }

    func connect(_ request: ConnectionRequest, for caller: AdminCaller) async throws -> CInt {
        try await ExposureConnector(
            rules: self.shared.rules, directory: self.shared.directory, logger: self.shared.logger,
            admission: self.shared.admission, store: self.shared.enrolment, loops: self.loops
        ).connect(request, for: caller)
    }

    func ping(worker node: String?) async throws -> [PingProbe] {
        guard let node else { throw AdminError(400, "name the worker to ping; see gotunnelctl nodes") }
        if let address = IPAddress(node), let device = self.shared.routing.nodes?.current.device(at: address) {
            return [PingProbe(path: [self.shared.name, device.worker, "\(device.address)"], deviceAddress: "\(address)")]
        }
        guard let found = self.locator.locate(node) else {
            throw AdminError.notFound(
                "no worker named \(node) is enrolled or connected, and no server or Node has that name or address; "
                    + "see gotunnelctl nodes")
        }
        switch found.kind {
        case .worker:
            try self.shared.directory.expectSession(with: found.name, enrolledIn: self.shared.enrolment)
            return try await self.server.pinger.ping(found.name)
        case .server: return [try await self.server.pinger.ping(server: found.name)]
        case .nodeWithoutDaemon:
            let address: String = found.address?.description ?? found.name
            var probe = PingProbe(
                path: [self.shared.name, found.name], rttSeconds: nil, reason: "reached without the tunnel; run ping \(address)")
            probe.untunnelledAddress = address
            return [probe]
        }
    }

    func inquire(_ request: InquiryRequest) async throws -> InquiryAnswer {
        try await self.server.enrolment.inquiries.ask(request)
    }

    func tryOverlay() async throws -> OverlayTrial {
        await OverlayProber(shared: self.shared, inquiries: self.server.enrolment.inquiries).trial(of: nil)
    }

    func administer(_ change: ClusterChange) async throws -> ActionResult {
        guard !self.isSingle else {
            throw AdminError.notSupported("this is a single server: configure server.cluster first")
        }
        if case .remove(let name) = change { return try await self.removalAdmin.removeVoter(name) }
        try await self.shared.cluster.perform(change.command)
        return ActionResult(change.success)
    }

    func remove(_ request: RemovalRequest) async throws -> RemovalResult { try await self.removalAdmin.remove(request) }

    private var removalAdmin: RemovalAdmin {
        RemovalAdmin(
            shared: self.shared, writer: self.server.enrolment.writer, rotation: self.server.enrolment.rotation,
            missing: self.server.fleet.missing.current)
    }

    func announce(_ request: AnnounceRequest) async throws -> AnnounceResult {
        try await AnnouncementAdmin(
            shared: self.shared, announcer: self.server.announcer, fleet: self.server.fleet, loops: self.loops
        ).announce(request)
    }

    func rotateSecret(force: Bool) async throws -> ActionResult {
        guard !self.isSingle else { throw AdminError.notSupported("this is a single server, which has no cluster secret") }
        return try await self.server.enrolment.rotation.rotate(force: force)
    }

    func clusterSettings() -> any AdminClusterSettings { self.settingsAdmin }

    private var settingsAdmin: SettingsAdmin {
        SettingsAdmin(
            writer: self.server.enrolment.writer, settings: self.shared.settings, rules: self.shared.rules,
            cluster: self.shared.cluster, directory: self.shared.directory, routing: self.shared.routing,
            logger: self.shared.logger, store: self.shared.enrolment)
    }

    func enrolment() -> any AdminEnrolment {
        EnrolmentAdmin(
            service: self.server.enrolment, shared: self.shared, settings: self.settingsAdmin, dialer: self.server.dialer)
    }

    func drain(wait: Bool) async throws -> ActionResult {
        if wait {
            do { try await self.server.drainController.waitForTurn() } catch ClusterError.stopped {
                throw AdminError(503, "the server is stopping")
            }
        }
        let left = await self.server.drainController.drain(wait: wait)
        let streams = left == 1 ? "1 stream is" : "\(left) streams are"
        return ActionResult(left == 0 ? "drained: no streams are left" : "draining: \(streams) left")
    }

    func undrain() async throws -> ActionResult {
        guard !self.server.drainController.isExiting(by: .shutdown) else {
            throw AdminError(409, "the server is stopping, which cannot be cancelled; start it again when it has stopped")
        }
        guard !self.server.drainController.isExiting(by: .upgrade) else {
            throw AdminError(409, "the server is draining for an upgrade, which cannot be cancelled")
        }
        await self.server.drainController.undrain()
        return ActionResult("the server accepts new streams again")
    }

    func reload() async throws -> ActionResult {
        do {
            let lines = try await self.server.reloader.reload()
            return ActionResult(messages: lines.isEmpty ? ["nothing changed"] : lines)
        } catch {
            throw AdminError(422, "nothing was changed: \(error)")
        }
    }

    func evict(client: String) async throws -> ActionResult {
        let found = await self.loops.map { loop in
            let sessions = loop.sessions.all(named: client)
            for session in sessions { session.driver.end(.closedHere(.shutdown, "evicted by the operator")) }
            return !sessions.isEmpty
        }
        guard found.contains(true) else { throw self.absence(of: client) }
        return ActionResult("the session of \(client) has ended; the client may reconnect")
    }

    func release(port: UInt16) async throws -> ActionResult {
        switch self.shared.directory.release(port) {
        case .released(let client):
            self.shared.logger.notice("mapped port was released", metadata: ["client": "\(client)", "port": "\(port)"])
            return ActionResult("port \(port) is no longer reserved for \(client)")
        case .inUse(let holder):
            throw AdminError(
                409,
                "port \(port) is in use by exposure \(holder.exposure) of client \(holder.client): "
                    + "stop that client, or deny it the port under server.clients, then release it")
        case .picked(let holder):
            throw AdminError(
                409, "port \(port) is a dynamic port of client \(holder.client); the leader reclaims it after 24 h without use")
        case .notReserved: throw AdminError.notFound("port \(port) is not reserved")
        }
    }

    func move(client: String, to peer: String) async throws -> ActionResult {
        guard let server = Names.processName(peer) else {
            throw AdminError(400, "\(PrintableText.clean(peer)) is not a valid server name; see gotunnelctl peers")
        }
        try await self.expectMember(server)
        let found = await self.loops.map { loop in
            let sessions = loop.sessions.all(named: client)
            for session in sessions { session.move(to: server) }
            return !sessions.isEmpty
        }
        guard found.contains(true) else { throw self.absence(of: client) }
        let asked = "\(client) was asked to open its new streams at \(server); existing streams are not moved"
        guard self.isSingle else { return ActionResult(asked) }
        return ActionResult(asked, "this server is not in a cluster: check the client's log for whether \(server) exists")
    }

    /// The error for a client that has no session on this server.
    private func absence(of client: String) -> AdminError {
        let name = PrintableText.clean(client)
        // Same source as `clients`, so that the two agree.
        let owners = self.shared.directory.holders(of: client)
        guard !owners.isEmpty else { return .notFound("no client named \(name) is connected; see gotunnelctl clients") }
        let servers = owners.map(\.server).sorted().joined(separator: ", ")
        return .notFound("\(name) is linked to \(servers), not to this server: run the command there")
    }

    /// Rejects a name that is not a cluster member. A single server accepts any name: its clients may know other servers.
    private func expectMember(_ name: String) async throws {
        guard !self.isSingle else { return }
        let members = await self.shared.cluster.view().members.filter { $0.state != .left }.map(\.name)
        let servers = Set(members).union([self.shared.name])
        guard !servers.contains(name) else { return }
        let known = servers.sorted().joined(separator: ", ")
        throw AdminError.notFound("there is no server named \(name); the servers are \(known)")
    }

    private var isSingle: Bool { self.shared.settings.current.cluster == nil }

    private var services: [ServiceStatus] {
        self.shared.services.snapshot.map { service in
            ServiceStatus(
                name: service.settings.name, healthy: service.isHealthy,
                targets: service.targets.map {
                    ServiceStatus.Target(
                        addr: "\($0.address)", healthy: $0.isHealthy, reason: $0.reason)
                }, isUDP: service.settings.portProtocol == .udp)
        }
    }

    /// Summed on each loop without building rows, because the web page asks every second.
    private func sessionTotals() async -> SessionTotals {
        let parts = await self.loops.map { loop in
            loop.sessions.unordered.reduce(into: SessionTotals()) { totals, session in
                let state = session.driver.snapshot()
                if state.isAttached { totals.linked += 1 } else { totals.waiting += 1 }
                totals.replayBytes += state.replayBytes
                totals.bytesIn += Int(clamping: state.bytesReceived)
                totals.bytesOut += Int(clamping: state.bytesSent)
            }
        }
        func sum(_ value: (SessionTotals) -> Int) -> Int { parts.map(value).reduce(0, +) }
        let totals = self.shared.metrics.totals
        return SessionTotals(
            linked: sum(\.linked), waiting: sum(\.waiting), resumes: totals.resumes, resumedBytes: totals.resumedBytes,
            replayBytes: sum(\.replayBytes), bytesIn: sum(\.bytesIn), bytesOut: sum(\.bytesOut))
    }
}
