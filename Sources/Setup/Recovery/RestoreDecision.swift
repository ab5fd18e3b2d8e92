import Addresses
import ClusterAPI
import ClusterCore
import ClusterRecords
import Daemon
import Provisioning
import Support
import TunnelWire

/// Whether a restore goes ahead, and how. Its refusals and cases are the rows of the table in `docs/reference/backups.md`,
/// in that order. Pure.
struct RestoreDecision {
    enum Situation: Equatable {
        /// An earlier run has written the state, and this one finishes it.
        case interrupted(usesOwnState: Bool)
        /// The machine has no server's configuration.
        case newMachine
        /// The machine is a controller whose state is lost or damaged.
        case lostState
        /// The machine is a controller with a state, and has no leader.
        case ownState(isLater: Bool)
    }

    let situation: Situation
    /// What the operator has to agree to; empty if no state is overwritten.
    let questions: [String]
    private let facts: RestoreFacts

    init(_ facts: RestoreFacts) throws {
        self.facts = facts
        if let unfinished = facts.unfinished {
            self.situation = .interrupted(usesOwnState: unfinished.usesOwnState)
            self.questions = []
            return
        }
        if let refusal = facts.otherCluster ?? facts.intactMachine ?? facts.livingCluster {
            throw SetupError(.configuration, refusal)
        }
        let name: ServerName = try facts.name.get()
        if let twin = facts.others.first(where: { $0.name == name }) {
            throw SetupError(
                .configuration, "\(name) at \(twin.address) still runs; run gotunnelctl restore there, or stop it for good")
        }
        self.situation =
            switch facts.local {
            case nil: .newMachine
            case let local? where local.stored == nil: .lostState
            case .some: .ownState(isLater: facts.isOwnStateLater)
            }
        self.questions = facts.questions(becoming: name)
    }

    /// Whether nothing of the backup's state is needed.
    var usesOwnState: Bool { self.situation == .ownState(isLater: true) || self.situation == .interrupted(usesOwnState: true) }

    /// Only the controllers that the questions have named may follow the restore.
    /// - Parameter addresses: of the other controllers.
    func restoration(as voter: Voter, at time: Timestamp, knowing addresses: [ServerName: [PeerAddress]]) -> Restoration {
        var restoration = Restoration(voter: voter, time: time)
        restoration.isFromBackup = !self.usesOwnState
        restoration.others = addresses.mapValues { FormerController(.lost, addresses: $0) }
        restoration.origin = addresses[self.facts.backup.controller] ?? []
        for survivor in self.facts.survivors {
            let found: [PeerAddress] = [HostPort(survivor.address)?.peerAddress].compactMap(\.self)
            restoration.others[survivor.name] = FormerController(.survived(installation: survivor.installation), addresses: found)
        }
        let terms: [UInt64?] = self.facts.survivors.map(\.timeline?.high) + [self.facts.ownState?.term]
        restoration.replacedTerm = terms.compactMap(\.self).max() ?? 0
        return restoration
    }
}

extension StoredState {
    /// What a restore writes as `cluster.state`.
    func written(by restoration: Restoration) -> StoredState {
        var state: StoredState = self.restored(by: restoration)
        state.state.records?.noteCredentialsAsRestored()
        return state
    }
}

/// The reasons to refuse, each nil if it does not apply.
extension RestoreFacts {
    fileprivate var otherCluster: String? {
        guard let local else {
            return self.hasOtherSecret
                ? "\(self.secretPath) is another cluster's secret; move it away, then repeat this command" : nil
        }
        let isForeign: Bool = local.stored == nil ? self.hasOtherSecret : self.ownState == nil
        return isForeign ? "this machine belongs to another cluster than the backup; to give that up, \(local.wayOut)" : nil
    }

    fileprivate var intactMachine: String? {
        guard let local else { return nil }
        let isOnlyVoter: Bool = local.stored.map { $0.state.voters.voters == [Voter(name: local.name, id: $0.id)] } ?? false
        let wayBack: String = "to go back to the backup, \(local.wayOut)"
        switch (isOnlyVoter, local.isLed) {
        case (true, true): return "the cluster is alive (this machine is \(local.name), and leads); \(wayBack)"
        case (false, true): return Self.living("this machine is \(local.name), and has a leader")
        case (true, false) where self.ownState?.state.era.engine == .embedded:
            return "\(local.name) is the only voter and has its state, so nothing is lost: start gotunnel-server; \(wayBack)"
        case (_, false): return nil
        }
    }

    fileprivate var livingCluster: String? {
        for survivor in self.survivors {
            let place: String = "\(survivor.name) at \(survivor.address)"
            switch survivor.leader {
            case .named(let leader): return Self.living("\(place) answers, and \(leader) is the leader")
            case .unknown where survivor.installation != self.local?.installation:
                // Two that have a state would send the operator to each other.
                let remedy: String =
                    self.local?.stored == nil
                    ? "run gotunnelctl restore there" : "stop that server, move its cluster.state away, and repeat this command"
                return "the cluster may still work: \(place) answers, but has another secret; "
                    + "if gotunnelctl leader there shows none, \(remedy)"
            case .none, .unknown: break
            }
        }
        return nil
    }

    private static func living(_ evidence: String) -> String {
        "the cluster is alive (\(evidence)), and is not overwritten; to replace a lost controller, use gotunnelctl invite "
            + "NAME --controller --replace"
    }

    fileprivate func questions(becoming name: ServerName) -> [String] {
        var lines: [String] = []
        if self.ownState != nil {
            lines.append(
                "\(name) becomes the only voter, without the changes and revocations that it has missed. Do this only if the other "
                    + "controllers are lost, and not just cut off.")
        }
        if !self.others.isEmpty {
            lines.append(
                "Still running, without a leader: \(self.others.map(\.name).joined(separator: ", ")). Changes that only they know "
                    + "are lost, revocations too; to keep them, run gotunnelctl restore there instead.")
        }
        return lines
    }
}

extension RestoreFacts.Local {
    fileprivate var wayOut: String {
        guard !self.canUndo else { return "run gotunnelctl restore --undo first" }
        // The last controller takes its ServiceAccount with it.
        return "run gotunnelctl leave --force first" + (self.hasKubernetes ? ", and gotunnelctl kubernetes-sync last" : "")
    }
}
