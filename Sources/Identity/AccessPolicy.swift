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

/// The permissions of clients: the section `server.clients`.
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

    /// The section `server.clients`; `nil` if there is none.
    package let entries: [Entry]?
    /// `server.exposures.ports`; `nil` if not set, which allows any fixed port from 1024 up.
    package let ports: [ClosedRange<UInt16>]?

    /// Ports that may be mapped only if the configuration lists them individually, each with the program that uses it.
    package let protectedPorts: [UInt16: String]

    package init(
        entries: [Entry]? = nil, ports: [ClosedRange<UInt16>]? = nil, protectedPorts: [UInt16: String] = Self.kubernetesPorts
    ) {
        self.entries = entries
        self.ports = ports
        self.protectedPorts = protectedPorts
    }

    /// Whether some client may ask for any fixed port from 1024 on.
    package var hasUnboundedPorts: Bool {
        ports == nil && (entries ?? [Self.unrestricted]).contains { $0.ports == nil && $0.exposures?.isEmpty != true }
    }

    /// Whether this server may listen on `port` for `client`, whichever server has granted it.
    package func mayListen(on port: UInt16, client: String) -> AccessDecision { mayListen(on: port, entry: entry(for: client)) }

    private func mayListen(on port: UInt16, entry: Entry?) -> AccessDecision {
        // Another client's entry does not count: it allows the port for that client only.
        guard let user = protectedPorts[port], !((entry?.ports ?? []) + (ports ?? [])).contains(port...port) else {
            return .allowed
        }
        return .refuse(
            "mapped port \(port) is a port of \(user): choose another, or list it individually in \(Self.portsKey(entry))")
    }

    /// Whether `client` may open streams to `service`.
    package func mayUse(service: String, client: String) -> AccessDecision {
        decide(for: client) { entry in
            guard let allowed = entry.services, !allowed.contains(where: { $0.matches(service) }) else { return .allowed }
            return .refuse(
                "service \(HostName.quoted(service)) is not allowed for client \(HostName.quoted(client)): "
                    + "add it to \(Self.key(entry)).services")
        }
    }

    /// Whether `client` may offer the exposure `name` with this mapped port.
    package func mayExpose(name: String, port: RequestedPort, client: String) -> AccessDecision {
        decide(for: client) { entry in
            if let allowed = entry.exposures, !allowed.contains(where: { $0.matches(name) }) {
                return .refuse(
                    "exposure \(HostName.quoted(name)) is not allowed for client \(HostName.quoted(client)): "
                        + "add it to \(Self.key(entry)).exposures")
            }
            return mayMap(port, entry: entry)
        }
    }

    /// The ranges for the dynamic ports of `client`, in configuration order; empty if it may have none.
    package func pickedPorts(client: String) -> [ClosedRange<UInt16>] {
        guard let entry = entry(for: client) else { return [] }
        return pickedPorts(entry: entry)
    }

    private func pickedPorts(entry: Entry) -> [ClosedRange<UInt16>] {
        let excluded = protectedPorts.keys.filter { !mayListen(on: $0, entry: entry).isAllowed }.sorted()
        return (entry.ports ?? ports ?? Self.defaultPickedPorts).flatMap { range in
            let gaps = [Int(range.lowerBound) - 1] + excluded.filter(range.contains).map(Int.init) + [Int(range.upperBound) + 1]
            return zip(gaps, gaps.dropFirst()).filter { $1 - $0 > 1 }.map { UInt16($0 + 1)...UInt16($1 - 1) }
        }
    }

    /// The entry that applies when the section is missing.
    private static let unrestricted = Entry(clients: .any)

    private func entry(for client: String) -> Entry? {
        guard let entries else { return Self.unrestricted }
        return entries.first { $0.clients.matches(client) }
    }

    private func decide(for client: String, _ rule: (Entry) -> AccessDecision) -> AccessDecision {
        guard let entry = entry(for: client) else {
            return .refuse("no pattern under server.clients matches client \(HostName.quoted(client)): add one for it")
        }
        return rule(entry)
    }

    private func mayMap(_ port: RequestedPort, entry: Entry) -> AccessDecision {
        let ranges = entry.ports ?? ports
        let key = Self.portsKey(entry)
        switch port {
        case .none:
            return .allowed
        case .picked:
            return pickedPorts(entry: entry).isEmpty
                ? .refuse("no dynamic port is allowed for this client: add a range to \(key)") : .allowed
        case .fixed(let number):
            if case .refused(let reason) = mayListen(on: number, entry: entry) { return .refused(reason) }
            if let ranges {
                let isInside = ranges.contains { $0.contains(number) }
                return isInside ? .allowed : .refuse("mapped port \(number) is not in an allowed range: add it to \(key)")
            }
            if number >= Self.lowestUnprivilegedPort { return .allowed }
            return .refuse("mapped port \(number) is below \(Self.lowestUnprivilegedPort): to allow it, add it to \(key)")
        }
    }

    private static func portsKey(_ entry: Entry?) -> String {
        guard let entry, entry.ports != nil else { return "server.exposures.ports" }
        return "\(key(entry)).ports"
    }

    /// The configuration key of an entry, as an operator finds it in the file.
    private static func key(_ entry: Entry) -> String {
        "server.clients.\(HostName.quoted(entry.clients.description))"
    }
}
