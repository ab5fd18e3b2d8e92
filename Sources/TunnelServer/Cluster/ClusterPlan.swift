import ClusterAPI
import ClusterCore
import ClusterEmbedded
import Daemon
import Identity
import Logging
import Settings
import TunnelWire

/// A server's part in its cluster as its configuration and its disk have it, before anything runs. A server without peers is
/// a cluster of one.
struct ClusterPlan {
    let configuration: ClusterConfiguration
    let stored: StoredState?
    let file: ClusterFile
    /// By client.
    let reservations: [String: ReservationRecord]
    /// The server ran alone until now, and has given up its cluster of one to bootstrap or join one with its peers.
    let hasLeftStandalone: Bool

    /// Reads the state, and makes sure that it can be written: a server that finds out later has made no promise yet, but
    /// would break those it is about to make.
    static func load(
        _ settings: ServerSettings, installation: WireID, instance: WireID, software: String,
        using rng: inout some RandomNumberGenerator
    ) throws -> ClusterPlan {
        let file = ClusterFile(directory: settings.stateDirectory, name: settings.name, installation: installation)
        let found = try file.load(mayBeRenamed: settings.cluster == nil)
        var id = found?.id ?? WireID.random(using: &rng)
        var stored = found?.state
        let reservationFile = ReservationFile(directory: settings.stateDirectory)
        var reservations = try reservationFile.load()
        let marker = StandaloneMarker(directory: settings.stateDirectory)
        var hasLeftStandalone = false
        if let old = stored, !settings.otherPeers.isEmpty, old.voters.epoch == 1, old.voters.voters.count == 1,
            marker.covers(id: id, generation: old.generation)
        {
            // The ports go to disk first: after a crash in between, this is done once more.
            Self.carry(old.state.grants, into: &reservations, at: WallClock.milliseconds)
            try reservationFile.save(reservations)
            // Its terms and votes mean nothing in another cluster, so it is another voter.
            (id, stored, hasLeftStandalone) = (WireID.random(using: &rng), StoredState(generation: old.generation), true)
        }
        try file.write(stored ?? StoredState(), id: id)
        if settings.cluster == nil {
            try marker.write(id: id, generation: (stored?.generation ?? 0) + 1)
        } else {
            marker.remove()
        }
        let ranges = settings.exposures.ports?.map { UInt16(clamping: $0.first)...UInt16(clamping: $0.last) }
        return ClusterPlan(
            configuration: ClusterConfiguration(
                name: settings.name, id: id, instance: instance, addresses: settings.clusterAddresses,
                peers: settings.cluster?.peers.map(\.peerAddress) ?? [], isAlone: settings.cluster == nil,
                electionTimeout: settings.cluster?.electionTimeout ?? .milliseconds(100),
                ports: ranges ?? AccessPolicy.defaultPickedPorts, software: software,
                mutation: Mutation(Faults.isOn(.twoLeaders) ? .leadAlone : nil)),
            stored: stored, file: file, reservations: reservations, hasLeftStandalone: hasLeftStandalone)
    }

    /// Turns picked ports into reservations, which need no agreement and tell the next leader what to pick.
    private static func carry(
        _ grants: [UInt16: PortGrant], into reservations: inout [String: ReservationRecord], at time: UInt64
    ) {
        for (port, grant) in grants where !grant.isEnding {
            var ports = reservations[grant.client]?.ports.filter { $0.port != port } ?? []
            ports.append(PortReservation(port: port, claimedAt: time, updatedAt: time, pickedFor: grant.exposure))
            reservations[grant.client] = ReservationRecord(ports: ports)
        }
    }

    /// What an operator should know of a cluster of this size.
    func announce(_ logger: Logger) {
        let metadata: Logger.Metadata = ["peers": "\(self.configuration.peers.count)"]
        if self.hasLeftStandalone {
            logger.notice(
                "this server ran alone until now: it bootstraps a cluster with its peers, or joins theirs, and keeps its ports",
                metadata: metadata.merging([
                    "mend": "start all peers; if they have a cluster already, gotunnelctl cluster add \(self.configuration.name)"
                ]) { $1 })
        }
        switch self.configuration.peers.count {
        case 0: break
        case 1:
            logger.notice(
                "cluster of one: when this server is down, everything is",
                metadata: metadata.merging(["mend": "add peers"]) { $1 })
        case 2:
            logger.warning(
                "cluster of two: without both, nothing new is agreed",
                metadata: metadata.merging([
                    "lost": "new mapped ports while one is down", "kept": "sessions, forwards, exposures, known mapped ports",
                    "mend": "a third server; a witness needs no clients",
                ]) { $1 })
        case let count:
            if !self.configuration.peers.contains(where: self.configuration.addresses.contains) {
                logger.warning(
                    "this server is not among its own peers: it founds no cluster and has no vote until it is added",
                    metadata: metadata.merging([
                        "mend": "write server.cluster.advertise as it stands in peers, or gotunnelctl cluster add"
                    ]) { $1 })
            }
            logger.notice(
                "cluster: only new mapped ports need a majority",
                metadata: metadata.merging(["majority": "\(count / 2 + 1)"]) { $1 })
        }
    }
}

extension ServerSettings {
    /// Where peers dial this server; empty where that is not said and not among its peers either.
    var clusterAddresses: [PeerAddress] {
        guard let cluster = self.cluster else { return [] }
        if let advertise = cluster.advertise { return [advertise.peerAddress] }
        return cluster.peers.filter { $0 == self.address }.map(\.peerAddress)
    }

    /// The peers to dial: those configured but this server.
    var otherPeers: [PeerAddress] {
        let own = Set(self.clusterAddresses)
        return (self.cluster?.peers ?? []).map(\.peerAddress).filter { !own.contains($0) }
    }
}

extension HostPort {
    var peerAddress: PeerAddress { PeerAddress(host: self.host.description, port: UInt16(clamping: self.port)) }
}
