import Addresses
import Daemon
import Kubernetes
import Logging
import Observability
import Settings
import Synchronization
import TunnelTransport
import TunnelWire

/// Which machine has which address, as far as this server knows: from Kubernetes, the clients' claims, the pods' ranges and the
/// node addresses. All event loops share it, and the egress selector, the pod network and the node network all route by it.
final class ClusterMap: Sendable {
    private struct State {
        var claims = ClaimTable()
        var tunnelled: Set<String>
        var turn = 0
        var announcedPodCIDRs: [String: [CIDR]] = [:]
    }

    /// Tells the name of each Node when it is first reached through its client.
    let newlyTunnelled = Broadcast<String>()

    /// Nil without `server.kubernetes`.
    let watcher: KubernetesWatcher?
    /// Nil without `pod_network`.
    let pods: PodTable?
    /// Nil without `node_network`.
    let nodes: NodeDirectory?
    /// Yields when the tunnelled Nodes may have changed.
    let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    /// Notified when a stream that waits may have a route now: the view, a claim, the registry or a session has changed.
    let signal = ChangeSignal()
    /// Taken inside the watcher's lock, never around it.
    private let state: Mutex<State>
    private let logger: Logger
    private let refusalLog = OncePer(interval: .seconds(60))

    init(
        watcher: KubernetesWatcher? = nil, tunnelled: Set<String> = [], pods: PodTable? = nil, nodes: NodeDirectory? = nil,
        logger: Logger
    ) {
        self.nodes = nodes
        self.pods = pods
        self.watcher = watcher
        self.state = Mutex(State(tunnelled: tunnelled))
        self.logger = logger
    }

    func routes(to target: HostPort, direct: [CIDR]) -> Result<[AddressRouter.Route], AddressRouter.Failure> {
        func decide(_ view: KubernetesView?) -> Result<[AddressRouter.Route], AddressRouter.Failure> {
            self.state.withLock { state in
                state.turn = (state.turn + 1) % Int(Int32.max)
                let router = AddressRouter(view: view, claims: state.claims, tunnelled: state.tunnelled, direct: direct)
                do throws(AddressRouter.Failure) { return .success(try router.routes(to: target, turn: state.turn)) } catch {
                    return .failure(error)
                }
            }
        }
        return self.watcher?.withView { decide($0) } ?? decide(nil)
    }

    /// - Parameter claims: nil when that server's session with the client is over.
    func set(_ claims: RouteClaims?, of client: String, at server: ServerName) {
        let isNew = self.state.withLock { state in
            state.claims.set(claims, of: client, at: server)
            if let claims, claims.isOrdinaryNode {
                state.tunnelled.remove(client)
                return false
            }
            guard self.watcher != nil, let claims, claims.isNode else { return false }
            return state.tunnelled.insert(client).inserted
        }
        self.nodes?.introducer.update { $0.set(claims, of: client, at: server) }
        self.nodes?.set(sharedAddresses: claims?.sharedAddresses ?? [], of: client, at: server)
        if isNew {
            self.logger.notice("node is reached through its client from now on", metadata: ["client": "\(client)"])
            self.newlyTunnelled.send(client)
        }
        if isNew || (claims?.isOrdinaryNode ?? true) { self.changes.continuation.yield() }
        self.signal.notify()
    }

    var isLoading: Bool { self.watcher?.withView { !$0.isSynced } ?? false }

    var offlineNodes: Set<String> { self.state.withLock { state in state.tunnelled.filter { !state.claims.isOnline(node: $0) } } }

    var tunnelledNodes: Set<String> { self.state.withLock { $0.tunnelled } }

    /// The servers that can deliver packets to a worker now.
    func packetCarriers(of worker: String) -> [ServerName] { self.state.withLock { $0.claims.packetCarriers(of: worker) } }

    /// Nil while the worker is offline.
    func carriesIPv6(_ worker: String) -> Bool? { self.state.withLock { $0.claims.carriesIPv6(worker) } }

    func isTunnelled(_ name: String) -> Bool { self.state.withLock { $0.tunnelled.contains(name) } }

    /// For a Node that is reached without its client again.
    func forgetTunnelled(_ name: String) {
        let wasKnown: Bool = self.state.withLock { !$0.claims.isOnline(node: name) && $0.tunnelled.remove(name) != nil }
        if wasKnown { self.changes.continuation.yield() }
    }

    /// Forgets the names that have neither a Node nor a client, so that they can be used again. Returns the rest.
    func pruneTunnelled() -> Set<String> {
        self.watcher?.withView { view in
            self.state.withLock { state in
                guard view.nodes.isLoaded else { return state.tunnelled }
                let gone = state.tunnelled.filter { view.node(named: $0) == nil && !state.claims.isOnline(node: $0) }
                state.tunnelled.subtract(gone)
                return state.tunnelled
            }
        } ?? []
    }

    /// Derives the pod routes from the Nodes. Returns them if they have changed.
    func updatePodRoutes() -> [String: PodRoute]? {
        guard let pods = self.pods,
            let nodes = self.watcher?.withView({ $0.nodes.isLoaded ? Array($0.nodes.objects.values) : nil })
        else { return nil }
        let routes = PodRoutes(nodes: nodes, tunnelled: self.state.withLock { $0.tunnelled }, clusterCIDRs: pods.clusterCIDRs)
        return pods.replace(with: routes) ? routes.routes : nil
    }

    func podCIDRs(of node: String) -> [CIDR] { self.watcher?.withView { $0.node(named: node)?.podCIDRs ?? [] } ?? [] }

    /// Returns those that have changed since the last call.
    func takeNodesWithNewPodCIDRs() -> [String] {
        let new: [String: [CIDR]] = self.watcher?.withView { $0.nodes.objects.mapValues(\.podCIDRs) } ?? [:]
        let old: [String: [CIDR]] = self.state.withLock { state in
            defer { state.announcedPodCIDRs = new }
            return state.announcedPodCIDRs
        }
        return new.filter { old[$0.key] != $0.value }.map(\.key) + old.keys.filter { new[$0] == nil }
    }

    var claimedDestinations: [String] { self.state.withLock { $0.claims.destinations } }

    func noteRefusal(_ refused: ClaimPolicy.Refused, of client: String) {
        guard self.refusalLog.admit(kind: "route", source: client) != nil else { return }
        self.logger.warning(
            "route refused",
            metadata: ["client": "\(client)", "destination": "\(refused.destination)", "reason": "\(refused.reason)"])
    }
}
