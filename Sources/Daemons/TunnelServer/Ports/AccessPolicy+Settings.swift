import Addresses
import Identity
import NIOCore
import Settings
import Support

extension AccessPolicy {
    init(_ settings: ServerSettings, cluster: SharedSettings) {
        let merged: ServerSettings = settings.addingServices(of: cluster)
        let localHosts: Set<Addresses.Host> = Addresses.Host.ofThisMachine
        var protected: [UInt16: String] = merged.protectedPorts(localHosts: localHosts)
        var exempt: [UInt16: String] = merged.exemptClients(localHosts: localHosts)
        if let port = cluster.metrics.map({ UInt16(clamping: $0.port) }) {
            protected[port] = "the controllers' metrics"
            exempt[port] = nil
        }
        self.init(
            entries: settings.clients?.map(Entry.init), ports: settings.exposures.ports?.map(\.wireRange),
            cluster: Layer(entries: cluster.clients?.map(Entry.init), ports: cluster.ports?.map(\.wireRange)),
            protectedPorts: protected, exemptClients: exempt)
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
        for (port, service) in self.localTargets(localHosts) { ports[port] = "service \(service.name)" }
        let listeners: [(HostPort?, String)] = [
            (self.address, "server.addr"), (self.admin.address, "server.admin.addr"),
            (self.egress?.listeners.address, "server.egress"),
        ]
        for case (let address?, let key) in listeners { ports[UInt16(clamping: address.port)] = key }
        return ports
    }

    /// By port, the client that `mapped_by` names, unless anything else protects that port.
    func exemptClients(localHosts: Set<Addresses.Host>) -> [UInt16: String] {
        var others: ServerSettings = self
        others.services.removeAll { $0.mappedBy != nil }
        let protected: [UInt16: String] = others.protectedPorts(localHosts: localHosts)
        let named: [(UInt16, String)] = self.localTargets(localHosts).compactMap { port, service in
            protected[port] == nil ? service.mappedBy.map { (port, $0) } : nil
        }
        return Dictionary(named) { first, _ in first }
    }

    private func localTargets(_ localHosts: Set<Addresses.Host>) -> [(port: UInt16, service: ServiceSettings)] {
        let advertised = self.advertise.filter { $0.webSocketPath == nil }
        let own = localHosts.union(([self.address] + advertised + [self.cluster?.advertise].compactMap(\.self)).map(\.host))
        return self.services.flatMap { service in
            service.targets.compactMap(\.hostPort).filter { $0.host.isLocal(among: own) }.map {
                (UInt16(clamping: $0.port), service)
            }
        }
    }
}
