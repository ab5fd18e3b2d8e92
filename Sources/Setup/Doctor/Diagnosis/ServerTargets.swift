import Addresses
import AdminModel
import Settings

/// Decides which servers to probe.
enum ServerTargets {
    /// The configured servers, and those that the client has learned from them.
    static func of(client settings: ClientSettings, status: ClientStatus?, learned: [HostPort] = []) -> [ServerTarget] {
        // A name is followed by its address in parentheses.
        let dialled = (status?.links ?? []).compactMap { HostPort.server(String($0.addr.prefix { $0 != " " })) }
        guard !learned.isEmpty else { return Self.distinct([(settings.servers, .required), (dialled, .optional)]) }
        let current = settings.servers.filter(learned.contains)
        return Self.distinct([(current, .required), (learned, .optional), (settings.servers + dialled, .unlisted)])
    }

    /// The server itself if it runs, and its peers.
    /// - Parameters:
    ///   - local: this machine's IP addresses.
    ///   - known: where the server has last seen the others; nil if it has not stored that.
    static func of(
        server settings: ServerSettings, daemon: DaemonFacts, local: Set<IPAddress>, known: [String: [HostPort]]? = nil
    ) -> [ServerTarget] {
        let isWildcard = if case .address(let address) = settings.address.host { address.isAny } else { false }
        let own =
            [settings.address, settings.cluster?.advertise].compactMap(\.self)
            + (isWildcard ? local.compactMap { HostPort(host: .address($0), port: settings.address.port) } : [])
        let listener = isWildcard ? HostPort(host: .address(.loopback), port: settings.address.port) : settings.address
        let configured = (settings.cluster?.peers ?? []).filter { !own.contains($0) && !settings.advertise.contains($0) }
        let peers = Self.peers(daemon.server, configured: configured, known: known)
        guard !daemon.isStopped else { return Self.distinct(peers) }
        let advertised = settings.advertise + [settings.cluster?.advertise].compactMap(\.self)
        return Self.distinct([([listener].compactMap(\.self), .listener), (advertised, .advertised)] + peers)
    }

    /// `cluster.peers` only bootstraps a cluster, and may list servers that have since moved or were removed.
    private static func peers(
        _ status: ServerStatus?, configured: [HostPort], known: [String: [HostPort]]?
    ) -> [([HostPort], ServerTarget.Kind)] {
        guard let status else {
            let stored = (known ?? [:]).sorted { $0.key < $1.key }.flatMap(\.value)
            return [(stored, .required), (configured, known == nil ? .required : .unlisted)]
        }
        let expected = status.expectedPeers
        let present = expected.filter { $0.state != .left }.compactMap { HostPort($0.addr) }
        guard status.cluster != nil else { return [(present + configured, .required)] }
        let absent = expected.map { peer in HostPort(peer.addr).map { [$0] } ?? known?[peer.name] ?? [] }
        // The configuration is all that is known of a member that was never seen.
        return [
            (present, .required), (absent.flatMap(\.self), .optional), (configured, absent.contains([]) ? .optional : .unlisted),
        ]
    }

    private static func distinct(_ groups: [([HostPort], ServerTarget.Kind)]) -> [ServerTarget] {
        var seen: Set<HostPort> = []
        return groups.flatMap { addresses, kind in
            addresses.filter { seen.insert($0).inserted }.map { ServerTarget(address: $0, kind: kind) }
        }
    }
}
