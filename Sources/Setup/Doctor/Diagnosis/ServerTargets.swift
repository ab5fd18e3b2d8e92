import Addresses
import AdminModel
import Settings

/// Decides which servers to probe.
enum ServerTargets {
    /// The configured servers, and those that the client has learned from them.
    static func of(client settings: ClientSettings, status: ClientStatus?, learned: [HostPort] = []) -> [ServerTarget] {
        // A name is followed by its address in parentheses.
        let dialled = (status?.links ?? []).compactMap { HostPort.server(String($0.addr.prefix { $0 != " " })) }
        // A configured server that the cluster no longer announces may have been replaced.
        let current = settings.servers.filter { learned.isEmpty || learned.contains($0) }
        return Self.distinct([(current, .required), (settings.servers + dialled + learned, .optional)])
    }

    /// The server itself if it runs, and its peers.
    /// - Parameter local: this machine's IP addresses.
    static func of(server settings: ServerSettings, daemon: DaemonFacts, local: Set<IPAddress>) -> [ServerTarget] {
        let isWildcard = if case .address(let address) = settings.address.host { address.isAny } else { false }
        let own =
            [settings.address, settings.cluster?.advertise].compactMap(\.self)
            + (isWildcard ? local.compactMap { HostPort(host: .address($0), port: settings.address.port) } : [])
        let listener = isWildcard ? HostPort(host: .address(.loopback), port: settings.address.port) : settings.address
        let members = (daemon.server?.peers ?? []).filter { $0.state != .left }.compactMap { HostPort($0.addr) }
        let configured = (settings.cluster?.peers ?? []).filter { !own.contains($0) && !settings.advertise.contains($0) }
        // `cluster.peers` only bootstraps a cluster, and may list servers that were removed since.
        let peers: [([HostPort], ServerTarget.Kind)] = [
            (members, .required), (configured, daemon.server?.cluster == nil ? .required : .optional),
        ]
        guard !daemon.isStopped else { return Self.distinct(peers) }
        let advertised = settings.advertise + [settings.cluster?.advertise].compactMap(\.self)
        return Self.distinct([([listener].compactMap(\.self), .listener), (advertised, .advertised)] + peers)
    }

    private static func distinct(_ groups: [([HostPort], ServerTarget.Kind)]) -> [ServerTarget] {
        var seen: Set<HostPort> = []
        return groups.flatMap { addresses, kind in
            addresses.filter { seen.insert($0).inserted }.map { ServerTarget(address: $0, kind: kind) }
        }
    }
}
