import Addresses
import ClusterAPI
import Daemon
import Settings
import Support
import Synchronization
import TunnelWire

/// Tells clients and other servers when this server, its services or the list of servers change. Callable from any thread.
final class Announcer: Sendable {
    private let settings: Live<ServerSettings>
    private let admission: Admission
    private let services: ServiceRegistry
    private let servers: ServerList
    private let directory: ClusterDirectory
    private let loops: PerLoop<ServerLoop>
    // Each lock is held from reading a state until it is queued, so that an older state cannot overtake a newer one.
    private let publishedServices = Mutex<Set<String>>([])
    private let announcing = Mutex(())
    private let nodeNetwork = Mutex<(internalIP: NodeAddress?, carriesIPv6: Bool)>((nil, false))
    private let nextAddresses = Mutex<[PeerAddress]>([])

    init(
        settings: Live<ServerSettings>, admission: Admission, services: ServiceRegistry, servers: ServerList,
        directory: ClusterDirectory, loops: PerLoop<ServerLoop>
    ) {
        self.settings = settings
        self.admission = admission
        self.services = services
        self.servers = servers
        self.directory = directory
        self.loops = loops
    }

    var clusterInfo: ClusterInfo { self.servers.clusterInfo }

    func publishServer() {
        self.nodeNetwork.withLock { nodeNetwork in
            var record = self.settings.current.record(isDraining: self.admission.isDraining)
            record.internalIP = nodeNetwork.internalIP
            record.carriesIPv6 = nodeNetwork.carriesIPv6
            self.directory.publish(server: record)
        }
    }

    /// See `ServerRecord.internalIP`.
    func publish(internalIP: NodeAddress?, carriesIPv6: Bool) {
        let hasChanged: Bool = self.nodeNetwork.withLock { published in
            guard published.internalIP != internalIP || published.carriesIPv6 != carriesIPv6 else { return false }
            published.internalIP = internalIP
            published.carriesIPv6 = carriesIPv6
            return true
        }
        guard hasChanged else { return }
        self.publishServer()
        self.announceServers()
    }

    func publishServices() {
        self.publishedServices.withLock { published in
            self.loops.post { loop in
                loop.dispatcher.signal.notify()
                for session in loop.sessions.all { session.announceServices() }
            }
            let services = self.services.snapshot
            let names = Set(services.map(\.settings.name))
            for name in published.subtracting(names).sorted() { self.directory.publish(service: name, nil) }
            published = names
            for service in services {
                self.directory.publish(
                    service: service.settings.name,
                    ServiceRecord(isHealthy: service.isHealthy, mayHedgeDial: service.settings.hedgeDial))
            }
        }
    }

    /// Clients hear of these before the advertised ones, until the process ends. The other servers do not hear of them.
    func announce(nextAddresses: [PeerAddress], port: UInt16?) {
        self.nextAddresses.withLock { $0 = nextAddresses }
        self.announceServers()
        guard let port else { return }
        self.servers.announce(nextPort: port)
        self.loops.post { for session in $0.sessions.all { session.announcePeers() } }
    }

    func announce(virtualApiservers: [HostPort]) {
        self.servers.virtualApiservers.replace(with: virtualApiservers)
        self.announceClusterInfo()
    }

    func announceServers() {
        self.announcing.withLock { _ in
            let settings = self.settings.current
            let leadership = self.directory.leadership
            var servers: [PeerServer] = settings.announcedServers(
                self.directory.otherServers.map(\.member), advertised: self.directory.advertised,
                voters: leadership?.voters.voters.map(\.name) ?? [], known: self.directory.knownPeers)
            let own: [PeerAddress] = self.nextAddresses.withLock { $0 } + servers[0].addresses
            servers[0] = PeerServer(name: servers[0].name, addresses: own.distinct)
            // Only a voter with a leader knows that its voter set is current.
            let isComplete = settings.cluster != nil && leadership?.leader != nil && leadership?.role != .learner
            let onLAN: [ServerName: PeerAddress] = settings.addressesOnLAN(
                own: self.nodeNetwork.withLock { $0.internalIP }, others: self.directory.otherServers)
            if self.servers.replace(with: servers, onLAN: onLAN, isComplete: isComplete) {
                self.loops.post { for session in $0.sessions.all { session.announcePeers() } }
            }
            self.announceClusterInfo()
        }
    }

    /// For a change that concerns only these clients. The others are visited only if what all are told has changed too.
    func announceClusterInfo(to clients: [String]) {
        guard !self.servers.takeChangeOfClusterInfo() else {
            self.announceClusterInfo()
            return
        }
        guard !clients.isEmpty else { return }
        self.loops.post { [servers] loop in
            let clusterInfo: ClusterInfo = servers.clusterInfo
            for session in clients.flatMap(loop.sessions.all(named:)) { session.routing.announce(clusterInfo) }
        }
    }

    /// The dead servers and the apiserver's addresses.
    func announceClusterInfo() {
        self.loops.post { [servers] loop in
            let clusterInfo = servers.clusterInfo
            for session in loop.sessions.all { session.routing.announce(clusterInfo) }
        }
    }
}
