import ClusterRecords
import Daemon
import Support
import Synchronization
import TunnelWire

/// A server's `NodeTable`, and the workers that wait for an address. Shared by all event loops.
final class NodeDirectory: Sendable {
    /// Whether this server carries packets.
    enum Readiness: Equatable {
        /// Not yet, but nothing has failed.
        case starting
        case ready
        case failed(String)
    }

    /// Why a worker got no address.
    enum Obstacle {
        /// The records cannot be changed now, as without a leader.
        case unavailable
        case refused(String)
    }

    private struct State {
        var wanted: [String: AddressRequest] = [:]
        /// What linked workers report about their own routes.
        var workerProblems: [String: String] = [:]
        /// What the linked ordinary Nodes say of their own programs.
        var programs: [String: ProgramPorts] = [:]
        /// By worker, and by the server that has the session.
        var sharedAddresses: [String: [ServerName: [RouteClaims.SharedAddress]]] = [:]
        var movingClients: [String: MoveReview.Client] = [:]
        var obstacles: [String: Obstacle] = [:]
        var readiness: Readiness = .starting
    }

    /// Yields when the table may have to change.
    let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    let introducer = Introducer()
    let offers = OfferDesk()
    let legs = Live(RelayLegs())
    /// The Nodes without a daemon that had no way to the workers at their last trial.
    let cutOffNodes = Live<Set<String>>([])
    private let table = Mutex(NodeTable())
    private let state = Mutex(State())

    func route(_ packet: Packet, from origin: NodeTable.Origin) -> NodeTable.Decision {
        self.table.withLock { $0.route(packet, from: origin) }
    }

    func node(at address: PacketAddress) -> NodeAddress? { self.table.withLock { $0.node(at: address) } }

    func owner(of address: NodeAddress) -> NodeTable.Owner? { self.table.withLock { $0.owners[address] } }

    var current: NodeTable { self.table.withLock { $0 } }

    func hasNodeAddress(_ client: String) -> Bool { self.table.withLock { $0.hasNodeAddress(client) } }

    /// What a worker is told. If it has no address and is no ordinary Node, one is requested.
    /// - Parameter place: nil unless its session has an enrolled token.
    func info(for worker: String, earlier: NodeAddress?, place: WorkerPlace?) -> NodeNetworkInfo {
        let request = AddressRequest(.worker(worker), earlier: earlier?.ip, isEnrolled: place != nil)
        let (info, address, hasNodeAddress) = self.table.withLock { ($0.info, $0.workers[worker], $0.hasNodeAddress(worker)) }
        let (readiness, obstacle, isNew): (Readiness, Obstacle?, Bool) = self.state.withLock { state in
            (
                state.readiness, state.obstacles[worker],
                !hasNodeAddress && place?.nodeIP == nil && state.wanted.updateValue(request, forKey: worker) == nil
            )
        }
        if isNew { self.changes.continuation.yield() }
        switch readiness {
        case .starting: return NodeNetworkInfo()
        case .failed(let reason): return NodeNetworkInfo(problem: reason)
        case .ready where address == nil:
            guard case .refused(let reason)? = obstacle else { return NodeNetworkInfo() }
            return NodeNetworkInfo(problem: reason)
        case .ready:
            var own: NodeNetworkInfo = info
            own.address = address
            return own
        }
    }

    /// What a worker that has its address is told of the blocks.
    func blocks(for worker: String) -> SubnetBlocks {
        let (all, granted) = self.table.withLock { ($0.blocks, $0.grantedBlocks[worker] ?? [:]) }
        return SubnetBlocks(all: all, granted: granted, refusals: self.offers.refusals(of: worker))
    }

    /// The workers that have asked since the last call. Those that still have no address ask again at each announcement.
    func takeRequests() -> [String: AddressRequest] { self.state.withLock { $0.wanted.takeAll() } }

    func problem(of worker: String) -> String? { self.state.withLock { $0.workerProblems[worker] } }

    /// An empty text is no problem.
    func setProblem(_ text: String, of worker: String) {
        self.state.withLock { $0.workerProblems[worker] = text.isEmpty ? nil : text }
    }

    /// The enrolled clients of Nodes that are linked here, apart from the workers whose records agree with them.
    var movingClients: [String: MoveReview.Client] { self.state.withLock { $0.movingClients } }

    func set(_ state: MoveReview.Client?, ofMoving client: String) { self.state.withLock { $0.movingClients[client] = state } }

    /// By the names of the ordinary Nodes' clients.
    var programs: [String: ProgramPorts] { self.state.withLock { $0.programs } }

    func set(programs: ProgramPorts?, of client: String) {
        self.state.withLock { state in
            guard state.programs[client] != programs else { return }
            state.programs[client] = programs
            self.changes.continuation.yield()
        }
    }

    /// By the workers' names.
    var sharedAddresses: [String: [RouteClaims.SharedAddress]] {
        self.state.withLock { $0.sharedAddresses }.mapValues { Array($0.values.joined()) }
    }

    func set(sharedAddresses: [RouteClaims.SharedAddress], of worker: String, at server: ServerName) {
        self.state.withLock { state in
            guard (state.sharedAddresses[worker]?[server] ?? []) != sharedAddresses else { return }
            state.sharedAddresses[worker, default: [:]][server] = sharedAddresses.isEmpty ? nil : sharedAddresses
            state.sharedAddresses.removeIfEmpty(worker)
            self.changes.continuation.yield()
        }
    }

    func apply(_ change: NodeTableChanges.Change) {
        switch change {
        case .workers(let workers):
            self.table.withLock { $0.update(workers: workers) }
            self.introducer.invalidate(Array(workers.keys))
            self.introducer.update { for case let address? in workers.values { $0.invalidate(.address(address)) } }
        case .table(var other):
            // The old one is released outside the lock.
            self.table.withLock { swap(&$0, &other) }
            self.introducer.invalidate(nil)
        }
    }

    /// Returns whether the readiness has changed.
    func set(_ readiness: Readiness, obstacles: [String: Obstacle]) -> Bool {
        self.state.withLock { state in
            state.obstacles = obstacles
            guard readiness != state.readiness else { return false }
            state.readiness = readiness
            return true
        }
    }
}
