import Addresses

/// Decides which addresses are intercepted, from what the servers announce and what names resolve to on this machine.
package struct InterceptPlan: Sendable, Equatable {
    package enum Verdict: Sendable, Equatable {
        case intercepted([HostPort])
        /// The node network takes it to the one controller that has the address.
        case pinned
        /// Why it is not.
        case skipped(String)
    }

    /// What takes the connections to the apiserver.
    package enum Carriage: Sendable, Equatable {
        /// TPROXY takes them to the client, which opens a stream for each.
        case diverted
        /// The same, if an earlier process did so. The node network is about to take over.
        case pending
        /// The node network takes them as packets.
        case redirected(hasIPv6: Bool)

        package var isRedirected: Bool { if case .redirected = self { true } else { false } }
    }

    package var carriage: Carriage = .diverted
    /// The addresses in `announced` at which a single apiserver listens.
    package var endpoints: [HostPort] = []
    /// The apiserver's addresses; nil until a server has announced them.
    package var announced: [HostPort]?
    /// The addresses in `announced` for which no other apiserver may stand in.
    package var pinned: Set<HostPort> = []
    /// The addresses at which the client dials its servers.
    package var links: [HostPort] = []
    /// The last good answer for each name, kept while the resolver fails; empty for a name that never had one.
    private var resolved: [String: [IPAddress]] = [:]

    package init() {}

    /// The names to look up: those announced, and those of links that could turn out to be one of the announced addresses.
    package var names: [String] {
        let announced = self.announced ?? []
        let ports = Set(announced.map(\.port))
        let hosts = (announced + self.links.filter { ports.contains($0.port) }).map(\.host)
        return Set(hosts.compactMap { if case .name(let name) = $0 { name } else { nil } }).sorted()
    }

    /// Whether every name has been looked up at least once. Until then the list would lack addresses that are in use.
    package var isComplete: Bool { self.announced != nil && self.names.allSatisfy { self.resolved[$0] != nil } }

    package func hasAddresses(_ name: String) -> Bool { !self.resolved[name, default: []].isEmpty }

    /// - Parameter addresses: empty if the lookup failed.
    package mutating func record(_ addresses: [IPAddress], for name: String) {
        if !addresses.isEmpty || self.resolved[name] == nil { self.resolved[name] = addresses }
        let names = Set(self.names)
        self.resolved = self.resolved.filter { names.contains($0.key) }
    }

    /// Sorted, each once.
    package var targets: [HostPort] {
        var all: [HostPort] = []
        for case .intercepted(let targets) in (self.announced ?? []).map(self.verdict) { all += targets }
        return Set(all).sorted { $0.description < $1.description }
    }

    /// `announced`, without the IPv6 addresses that are none of a cluster without IPv6, such as a server's advertised one.
    package var listed: [HostPort] { (self.announced ?? []).filter(self.isCarried) }

    /// The further addresses of the intercepted names, which the node network cannot carry. Sorted.
    package var uncarried: [HostPort] {
        let addresses: [HostPort] = self.listed.flatMap { address -> [HostPort] in
            if case .skipped = self.verdict(on: address) { [] } else { self.resolve(address) }
        }
        let links = Set(self.links.flatMap(self.resolve))
        return Set(addresses.filter { !self.isCarried($0) }).subtracting(links).sorted { $0.description < $1.description }
    }

    private func isCarried(_ address: HostPort) -> Bool {
        self.carriage != .redirected(hasIPv6: false) || address.address?.isIPv6 != true
    }

    package func verdict(on address: HostPort) -> Verdict {
        guard !self.pinned.contains(address) else { return .pinned }
        let resolved = self.resolve(address)
        guard !resolved.isEmpty else {
            return .skipped("the name does not resolve here; add it to /etc/hosts with any other host's address")
        }
        let carried: [HostPort] = resolved.filter(self.isCarried)
        guard !carried.isEmpty else {
            return .skipped("the cluster has only IPv4; add the name to /etc/hosts with any other host's IPv4 address")
        }
        let routable = carried.filter { if case .address(let address) = $0.host { address.isRoutable } else { false } }
        guard !routable.isEmpty else { return .skipped("loopback, link-local and multicast addresses are never intercepted") }
        let links = Set(self.links.flatMap(self.resolve))
        // An advertised name may stand for such an address.
        let unpinned: [HostPort] = routable.filter { !self.pinned.contains($0) }
        guard !unpinned.isEmpty else { return .pinned }
        let targets = unpinned.filter { !links.contains($0) }
        return targets.isEmpty ? .skipped("the tunnel itself dials this address") : .intercepted(targets)
    }

    private func resolve(_ address: HostPort) -> [HostPort] {
        let addresses =
            switch address.host {
            case .address(let literal): [literal]
            case .name(let name): self.resolved[name] ?? []
            }
        return addresses.compactMap { HostPort(host: .address($0.unmapped), port: address.port) }
    }
}
