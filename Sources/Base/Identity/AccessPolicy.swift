import Support

package enum AccessDecision: Sendable, Equatable {
    case allowed
    /// Printable ASCII, at most 200 bytes; names the configuration key that would allow it.
    case refused(String)

    package var isAllowed: Bool { self == .allowed }

    static func refuse(_ reason: String) -> AccessDecision { .refused(PrintableText.clean(reason)) }
}

/// The mapped port that an exposure asks for.
package enum RequestedPort: Sendable, Equatable {
    /// None: the exposure is reached by name.
    case none
    /// Any port, picked by the servers (`remote_port: 0`).
    case picked
    /// This one (1 to 65535).
    case fixed(UInt16)
}

/// The permissions of clients: `clients` and `exposures.ports`, of the server's own file and of the cluster settings. Both must
/// allow; a key that one of them omits is decided by the other.
///
/// The first entry whose pattern matches the client's name applies, and no other. Without the section, every client may use any
/// service and offer exposures within the server's own port rules; with it, a client that no pattern matches may do nothing. A
/// key omitted from an entry has that same permissive default; an empty list allows nothing.
package struct AccessPolicy: Sendable, Equatable {
    /// One entry of `server.clients`.
    package struct Entry: Sendable, Equatable {
        /// The clients it applies to.
        package let clients: NamePattern
        /// The services they may open; `nil`: any.
        package let services: [NamePattern]?
        /// The exposures they may offer; `nil`: any.
        package let exposures: [NamePattern]?
        /// The mapped ports they may ask for, in place of the server's own; `nil`: the server's own.
        package let ports: [ClosedRange<UInt16>]?

        package init(
            clients: NamePattern, services: [NamePattern]? = nil, exposures: [NamePattern]? = nil,
            ports: [ClosedRange<UInt16>]? = nil
        ) {
            self.clients = clients
            self.services = services
            self.exposures = exposures
            self.ports = ports
        }
    }

    /// The range for dynamic ports if the configuration names none.
    package static let defaultPickedPorts: [ClosedRange<UInt16>] = [20_000...20_999]
    /// The lowest fixed port allowed if the configuration names no range.
    package static let lowestUnprivilegedPort: UInt16 = 1024
    /// The ports of the control plane and the kubelet. A worker that mapped one could keep that program from restarting and
    /// impersonate it.
    package static let kubernetesPorts: [UInt16: String] = [
        2379: "etcd", 2380: "etcd", 2381: "etcd", 6443: "kube-apiserver", 10_248: "the kubelet", 10_249: "kube-proxy",
        10_250: "the kubelet", 10_255: "the kubelet", 10_256: "kube-proxy", 10_257: "kube-controller-manager",
        10_258: "cloud-controller-manager", 10_259: "kube-scheduler",
    ]

    /// The policy of one source.
    package struct Layer: Sendable, Equatable {
        /// The section `clients`; `nil` if there is none.
        let entries: [Entry]?
        /// `exposures.ports`; `nil` if not set.
        let ports: [ClosedRange<UInt16>]?
        fileprivate var isCluster = false

        package init(entries: [Entry]? = nil, ports: [ClosedRange<UInt16>]? = nil) {
            self.entries = entries
            self.ports = ports
        }

        fileprivate func entry(for client: String) -> Entry? {
            guard let entries else { return Entry(clients: .any) }
            return entries.first { $0.clients.matches(client) }
        }

        /// A configuration key, as an operator finds it.
        fileprivate func key(_ path: String) -> String { isCluster ? "\(path) in the cluster settings" : "server.\(path)" }

        fileprivate func key(_ entry: Entry, _ name: String) -> String {
            key("clients.\(HostName.quoted(entry.clients.description)).\(name)")
        }

        fileprivate func portsKey(_ entry: Entry?) -> String {
            guard let entry, entry.ports != nil else { return key("exposures.ports") }
            return key(entry, "ports")
        }
    }

    private let own: Layer
    private let cluster: Layer

    /// Ports that may be mapped only if the server's own file lists them individually, each with the program that uses it.
    package let protectedPorts: [UInt16: String]
    /// The protected ports that one client may map all the same, because a service is meant to lead to it.
    private let exemptClients: [UInt16: String]

    package init(
        entries: [Entry]? = nil, ports: [ClosedRange<UInt16>]? = nil, cluster: Layer = Layer(),
        protectedPorts: [UInt16: String] = Self.kubernetesPorts, exemptClients: [UInt16: String] = [:]
    ) {
        var cluster = cluster
        cluster.isCluster = true
        self.own = Layer(entries: entries, ports: ports)
        self.cluster = cluster
        self.protectedPorts = protectedPorts
        self.exemptClients = exemptClients
    }

    private var layers: [Layer] { [own, cluster] }

    /// Whether some client may ask for any fixed port from 1024 on.
    package var hasUnboundedPorts: Bool {
        layers.allSatisfy { layer in
            layer.ports == nil && layer.entries?.contains { $0.ports == nil && $0.exposures?.isEmpty != true } ?? true
        }
    }

    /// The ports that this server assigns as the leader.
    package var dynamicPorts: [ClosedRange<UInt16>] { Self.intersection(layers.compactMap(\.ports)) ?? Self.defaultPickedPorts }

    /// Whether a client of this name may have a session at all.
    package func mayConnect(client name: String) -> AccessDecision {
        guard let layer = layers.first(where: { $0.entry(for: name) == nil }) else { return .allowed }
        return .refused("no pattern under \(layer.key("clients")) matches the client name \(name): add one for it")
    }

    /// Whether `port` is not protected, or is listed individually for `client`.
    package func mayListen(on port: UInt16, client: String) -> AccessDecision {
        guard exemptClients[port] != client else { return .allowed }
        let entry = own.entry(for: client)
        // Another client's entry does not count: it allows the port for that client only.
        guard let user = protectedPorts[port], !((entry?.ports ?? []) + (own.ports ?? [])).contains(port...port) else {
            return .allowed
        }
        let tie: String = user.hasPrefix("service ") ? "; if the service is to lead here, give it mapped_by" : ""
        return .refuse(
            "mapped port \(port) is a port of \(user): choose another, or list it individually in \(own.portsKey(entry))\(tie)")
    }

    /// Whether `client` may open streams to `service`.
    package func mayUse(service: String, client: String) -> AccessDecision {
        decide(for: client) { layer, entry in
            guard let allowed = entry.services, !allowed.contains(where: { $0.matches(service) }) else { return .allowed }
            return .refuse(
                "service \(HostName.quoted(service)) is not allowed for client \(HostName.quoted(client)): "
                    + "add it to \(layer.key(entry, "services"))")
        }
    }

    /// Whether `client` may offer the exposure `name` with this mapped port.
    package func mayExpose(name: String, port: RequestedPort, client: String) -> AccessDecision {
        let access = decide(for: client) { layer, entry in
            guard let allowed = entry.exposures, !allowed.contains(where: { $0.matches(name) }) else { return .allowed }
            return .refuse(
                "exposure \(HostName.quoted(name)) is not allowed for client \(HostName.quoted(client)): "
                    + "add it to \(layer.key(entry, "exposures"))")
        }
        return access.isAllowed ? mayMap(port, client: client) : access
    }

    /// The ranges for the dynamic ports of `client`, in configuration order; empty if it may have none.
    package func pickedPorts(client: String) -> [ClosedRange<UInt16>] {
        guard mayConnect(client: client).isAllowed else { return [] }
        let excluded = protectedPorts.keys.filter { !mayListen(on: $0, client: client).isAllowed }.sorted()
        return (Self.intersection(portLimits(of: client).map(\.ranges)) ?? Self.defaultPickedPorts).flatMap { range in
            let gaps = [Int(range.lowerBound) - 1] + excluded.filter(range.contains).map(Int.init) + [Int(range.upperBound) + 1]
            return zip(gaps, gaps.dropFirst()).filter { $1 - $0 > 1 }.map { UInt16($0 + 1)...UInt16($1 - 1) }
        }
    }

    private func decide(for client: String, _ rule: (Layer, Entry) -> AccessDecision) -> AccessDecision {
        for layer in layers {
            guard let entry = layer.entry(for: client) else {
                return .refuse(
                    "no pattern under \(layer.key("clients")) matches client \(HostName.quoted(client)): add one for it")
            }
            if case .refused(let reason) = rule(layer, entry) { return .refused(reason) }
        }
        return .allowed
    }

    /// The ranges of each layer that sets any for this client.
    private func portLimits(of client: String) -> [(ranges: [ClosedRange<UInt16>], key: String)] {
        layers.compactMap { layer in
            let entry = layer.entry(for: client)
            return (entry?.ports ?? layer.ports).map { ($0, layer.portsKey(entry)) }
        }
    }

    private func mayMap(_ port: RequestedPort, client: String) -> AccessDecision {
        switch port {
        case .none:
            return .allowed
        case .picked:
            guard pickedPorts(client: client).isEmpty else { return .allowed }
            let keys = portLimits(of: client).map(\.key)
            let key = keys.isEmpty ? own.portsKey(nil) : keys.joined(separator: " and ")
            return .refuse("no dynamic port is allowed for this client: add a range to \(key)")
        case .fixed(let number):
            if case .refused(let reason) = mayListen(on: number, client: client) { return .refused(reason) }
            let limits = portLimits(of: client)
            if let limit = limits.first(where: { !$0.ranges.contains { $0.contains(number) } }) {
                let ranges: [String] = limit.ranges.map {
                    $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)"
                }
                let allowed: String = ranges.isEmpty ? "" : " (\(PrintableText.list(ranges, limit: 3)))"
                return .refuse("mapped port \(number) is not in an allowed range\(allowed): add it to \(limit.key)")
            }
            if !limits.isEmpty || number >= Self.lowestUnprivilegedPort { return .allowed }
            return .refuse(
                "mapped port \(number) is below \(Self.lowestUnprivilegedPort): to allow it, add it to \(own.portsKey(nil))")
        }
    }

    /// The ports that are in all lists; nil if there is no list.
    private static func intersection(_ lists: [[ClosedRange<UInt16>]]) -> [ClosedRange<UInt16>]? {
        lists.first.map { first in
            lists.dropFirst().reduce(first) { result, list in
                result.flatMap { range in list.filter(range.overlaps).map { $0.clamped(to: range) } }
            }
        }
    }
}
