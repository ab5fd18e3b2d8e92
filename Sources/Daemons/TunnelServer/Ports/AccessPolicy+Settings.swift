import Addresses
import Identity
import NIOCore
import Settings
import Support

extension AccessPolicy {
    init(_ settings: ServerSettings, cluster: SharedSettings) {
        self.init(
            entries: settings.clients?.map(Entry.init), ports: settings.exposures.ports?.map(\.wireRange),
            cluster: Layer(entries: cluster.clients?.map(Entry.init), ports: cluster.ports?.map(\.wireRange)),
            protectedPorts: settings.addingServices(of: cluster).protectedPorts(localHosts: Addresses.Host.ofThisMachine))
    }
}

extension AccessPolicy.Entry {
    fileprivate init(_ policy: ClientPolicy) {
        self.init(
            clients: policy.pattern, services: policy.services, exposures: policy.exposures, ports: policy.ports?.map(\.wireRange)
        )
    }
}

extension PortRange {
    fileprivate var wireRange: ClosedRange<UInt16> { UInt16(clamping: self.first)...UInt16(clamping: self.last) }
}

extension ServerSettings {
    /// The ports that other software on this machine needs, each with a description of its user.
    ///
    /// Addresses are not compared with `exposures.bind`: a program that is dialled at one address often listens on all of them,
    /// and then cannot start while any is taken.
    func protectedPorts(localHosts: Set<Addresses.Host>) -> [UInt16: String] {
        var ports = AccessPolicy.kubernetesPorts
        let advertised = self.advertise.filter { $0.webSocketPath == nil }
        let own = localHosts.union(([self.address] + advertised + [self.cluster?.advertise].compactMap(\.self)).map(\.host))
        for service in self.services {
            for target in service.targets.compactMap(\.hostPort) where target.host.isLocal(among: own) {
                ports[UInt16(clamping: target.port)] = "service \(service.name)"
            }
        }
        let listeners: [(HostPort?, String)] = [
            (self.address, "server.addr"), (self.admin.address, "server.admin.addr"),
            (self.egress?.listeners.address, "server.egress"),
        ]
        for case (let address?, let key) in listeners { ports[UInt16(clamping: address.port)] = key }
        return ports
    }
}

extension Addresses.Host {
    /// The addresses of this machine's interfaces, and its name.
    fileprivate static var ofThisMachine: Set<Addresses.Host> {
        Set(IPAddress.ofThisMachine.map(Addresses.Host.address) + [Addresses.Host(MachineName.current)].compactMap(\.self))
    }

    /// Names are not resolved: the rules are built at start and on reload, which must not wait for DNS.
    fileprivate func isLocal(among own: Set<Addresses.Host>) -> Bool {
        switch self {
        case .address(let address):
            address.unmapped.isLoopback || address.unmapped.isAny || own.contains(.address(address.unmapped))
        case .name(let name): name == "localhost" || name.hasSuffix(".localhost") || own.contains(self)
        }
    }
}
