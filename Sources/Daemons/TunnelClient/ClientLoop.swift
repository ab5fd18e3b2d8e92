import Addresses
import Daemon
import Identity
import Intercept
import Logging
import NIOCore
import Settings
import TunnelSession
import TunnelTransport
import TunnelWire

/// The client's state on its event loop: links to servers, forwards, and streams to exposures.
package final class ClientLoop: ServerLinksDelegate {
    let links: ServerLinks
    let forwards: ForwardListeners
    let intercepted: InterceptListeners
    let opener: StreamOpener
    var destinations: LocalDestinations
    var interception: Interception?
    /// Nil without `node_network` or `intercept_apiserver`.
    var apiservers: ApiserverRouter?
    /// Nil without `node_network`.
    var pinger: PathPinger?
    private(set) var podListeners: PodListeners?
    /// Nil unless the worker is dialled or has the node network.
    private(set) var port: WorkerPort?
    /// Called when every server has refused this client and none ever accepted it.
    var onRefusal: ((String) -> Void)?
    private let exposures: ExposureRegistry
    private let name: String
    private var dialTimeout: Duration
    let environment: TransportEnvironment
    private let refusals: RefusalLog

    init(
        settings: ClientSettings, dialer: LinkDialer, state: ClientState?, exposures: ExposureRegistry,
        environment: TransportEnvironment, counts: LinkCounts, inherited: InheritedSockets?, logger: Logger
    ) {
        self.name = settings.name
        self.dialTimeout = settings.dialTimeout
        self.exposures = exposures
        self.environment = environment
        self.refusals = RefusalLog(logger: logger)
        self.opener = StreamOpener(environment: environment)
        self.links = ServerLinks(
            settings: settings, dialer: dialer, file: state?.servers, namesFile: state?.names, opener: self.opener,
            environment: environment, counts: counts, logger: logger)
        self.forwards = ForwardListeners(
            client: settings.name, environment: environment, logger: logger, opener: self.opener, inherited: inherited)
        self.intercepted = InterceptListeners(environment: environment, inherited: inherited) { [forwards = self.forwards] in
            forwards.accepted($0, Open(destination: .service(ServiceSettings.apiserverName), source: $1))
        }
        self.destinations = LocalDestinations(settings: settings)
        self.links.delegate = self
        self.opener.onHold = { [weak links = self.links] in links?.hurry() }
    }

    /// Makes one that has neither state files nor exposures.
    package convenience init(settings: ClientSettings, dialer: LinkDialer, environment: TransportEnvironment, logger: Logger) {
        self.init(
            settings: settings, dialer: dialer, state: nil, exposures: ExposureRegistry(logger: logger),
            environment: environment,
            counts: LinkCounts(), inherited: nil, logger: logger)
    }

    package func start() { self.links.start(learned: []) }

    package var linkedServers: [String] { self.links.connections.filter(\.isUp).compactMap(\.peer?.name) }

    /// - Parameter key: of the client's token.
    func makePort(key: AuthenticationKey?, inherited: InheritedSockets?) {
        let settings: ClientSettings = self.links.settings
        guard settings.isDialled || settings.hasNodeNetwork else { return }
        let port = WorkerPort(
            at: settings.listen, provider: settings.tlsProvider, environment: self.environment, inherited: inherited,
            logger: self.links.logger)
        self.port = port
        guard settings.isDialled else { return }
        port.pool.key = key
        self.links.takeLinks(from: port.pool)
    }

    func joinPodNetwork(_ pods: PodInterception, inherited: InheritedSockets?) {
        self.links.pods = pods
        let links = self.links
        let refusals = self.refusals
        let name = self.name
        self.podListeners = PodListeners(pods, environment: self.environment, inherited: inherited) { end, open, route in
            // Any other server would have to relay to the one on the pod's own Node.
            links.opener.open(open, for: end, preferring: links.path(toServer: route.node)) {
                refusals.note($0, of: open, client: name)
            }
        }
    }

    /// Includes accepted connections that have no stream yet.
    var streamCount: Int {
        self.opener.pendingCount + self.links.connections.reduce(0) { $0 + ($1.session?.streamCount ?? 0) }
    }

    /// Whether streams would be cut short if the sessions ended now.
    var isBusy: Bool { self.streamCount > 0 || self.links.connections.contains { $0.session?.hasUnconfirmedData ?? false } }

    /// Sends the exposures and their health to every server.
    func register() {
        for connection in self.links.connections { connection.session?.send(.register(self.exposures.registration())) }
    }

    /// Applies a reload. Resets streams to addresses that are no longer in `addresses` or `routes`.
    func apply(_ settings: ClientSettings) {
        let before = self.destinations
        self.dialTimeout = settings.dialTimeout
        self.destinations.settings = settings
        for connection in self.links.connections {
            connection.session?.resetStreams(.withdrawn) { destination, _ in
                guard case .address(let host, let port) = destination else { return false }
                let allows = { (rules: LocalDestinations) in (try? rules.target(host: host, port: port, isOwn: Self.isOwn)) != nil
                }
                return allows(before) && !allows(self.destinations)
            }
        }
    }

    /// Closes the listeners of TPROXY.
    func closeInterception() {
        self.intercepted.close()
        self.podListeners?.close()
    }

    /// Stops accepting new streams.
    func drain(deadline: Duration) {
        self.forwards.close()
        self.intercepted.close()
        self.apiservers?.relay.close()
        self.podListeners?.close()
        self.links.drain(deadline: deadline)
    }

    /// Stops accepting. New connections queue in the kernel for the next process.
    func freezeListeners() -> [HandoffListener] {
        let own: [HandoffListener] = (self.port?.freeze() ?? []) + (self.apiservers?.relay.freeze() ?? [])
        self.links.direct?.stop()
        return own + self.forwards.freeze() + self.intercepted.freeze() + (self.podListeners?.freeze() ?? [])
    }

    /// Stops all I/O and returns the state to hand over.
    func freeze() -> FrozenWorker {
        let openings = self.opener.freeze()
        let links = self.links.freeze(closeFrame: Close(.restarting, "the client is restarting"))
        return FrozenWorker(
            links: links, openings: openings, registration: self.exposures.version,
            podCIDRs: self.destinations.podCIDRs.map(\.description))
    }

    package func stop() {
        self.forwards.close()
        self.intercepted.close()
        self.apiservers?.relay.close()
        self.podListeners?.close()
        self.opener.close()
        self.links.stop()
        self.links.direct?.stop()
        self.port?.close()
    }

    // MARK: ServerLinksDelegate

    func sessionBegan(_ session: SessionDriver) { session.send(.register(self.exposures.registration())) }

    func sessionEnded(server: String) { self.exposures.forget(server: server) }

    func registered(_ registered: Registered, by server: String, isBackup: Bool) {
        self.exposures.answered(registered, by: server, logsRefusals: !isBackup)
    }

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        do throws(Refusal) {
            let target = try self.target(of: open)
            guard session.mayDial else { throw Refusal(.busy, "too many pending connections to targets") }
            session.dial(target, timeout: self.dialTimeout, for: id) { result in
                switch result {
                case .success(let socket):
                    if let flow = socket as? Flow, case .exposure(_, let exposure) = open.destination {
                        flow.onTargetState = { [exposures = self.exposures] failure in
                            if let failure { exposures.noteRefusedDatagram(of: exposure, reason: failure) }
                        }
                    }
                    session.serve(id, with: socket)
                case .failure(let refusal): self.refuse(id, refusal, open, session)
                }
            }
        } catch {
            self.refuse(id, error, open, session)
        }
    }

    private func target(of open: Open) throws(Refusal) -> DialTarget {
        guard case .address(let host, let port) = open.destination else {
            return try self.exposures.target(of: open, client: self.name)
        }
        if open.isPod {
            let (target, source) = try self.destinations.podTarget(of: open)
            if source != nil, let refusal = self.links.pods?.refusal(toDial: target, from: source) { throw refusal }
            return DialTarget(target, from: source)
        }
        let target = try self.destinations.target(host: host, port: port, isOwn: Self.isOwn)
        return DialTarget(host: target.host.description, port: target.port)
    }

    private static func isOwn(_ address: IPAddress) -> Bool { IPAddress.ofThisMachine.contains(address) }

    func nodeChanged(_ cluster: ClusterAddresses?, links: [HostPort]) {
        if let cluster { self.destinations.podCIDRs = cluster.podCIDRs }
        // An inherited session may be resumed before the device is set up.
        let carriage: InterceptPlan.Carriage = self.links.packets?.apiserverCarriage ?? .pending
        self.interception?.update(cluster, by: self.links.settings.hasNodeNetwork ? carriage : nil, links: links)
        self.apiservers?.networkChanged()
    }

    private func refuse(_ id: StreamID, _ refusal: Refusal, _ open: Open, _ session: SessionDriver) {
        self.refusals.note(refusal, of: open, client: self.name)
        session.refuse(id, refusal)
    }

    func refusedEverywhere(_ reason: String) { self.onRefusal?(reason) }
}
