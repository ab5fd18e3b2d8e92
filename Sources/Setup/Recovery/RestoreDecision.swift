import ClusterAPI
import ClusterCore
import Provisioning
import TunnelWire

/// What a restore finds on this machine and in the network, and whether it may go ahead. Pure.
struct RestoreDecision {
    /// The controller that this machine is already.
    struct Local {
        var name: String
        /// Nil if it is lost or damaged.
        var stored: (id: WireID, state: StoredState)?
        var installation: WireID?
        /// Whether its server runs, and has a leader or needs none.
        var isLed: Bool = false
    }

    let backup: ClusterBackup
    var local: Local?
    /// Whether the machine's cluster secret differs from the backup's.
    var hasOtherSecret: Bool = false

    /// All that can be refused without asking another machine.
    func checkMachine() throws(SetupError) {
        let foreign = SetupError(
            .configuration,
            "this machine belongs to another cluster than the backup; to give that up, run gotunnelctl leave first")
        if let local, let (id, state) = local.stored {
            guard state.cluster == self.backup.state.cluster else { throw foreign }
            guard !local.isLed else { throw Self.living("\(local.name) runs and has a leader") }
            guard state.state.era.engine == .etcd || state.voters.voters != [Voter(name: local.name, id: id)] else {
                throw SetupError(
                    .configuration,
                    "\(local.name) is the only voter and has its state, so nothing is lost: start gotunnel-server; to go back to "
                        + "the backup, run gotunnelctl leave --force first")
            }
        } else if let local, local.name != self.backup.controller {
            throw SetupError(
                .configuration,
                "this machine is the controller \(local.name), and the backup is of \(self.backup.controller); restore it there, "
                    + "or run gotunnelctl leave --force first")
        } else if self.hasOtherSecret || local?.isLed == true {
            throw self.hasOtherSecret ? foreign : Self.living("\(self.backup.controller) runs and has a leader")
        }
    }

    /// Returns what the operator has to agree to; empty if nothing is overwritten.
    func consequences(with survivors: [Survivor]) throws(SetupError) -> [String] {
        let name: String = self.local?.name ?? self.backup.controller
        for survivor in survivors {
            let place: String = "\(survivor.name) at \(survivor.address)"
            switch survivor.leader {
            case .named(let leader): throw Self.living("\(place) answers, and \(leader) is the leader")
            case .unknown where survivor.installation != self.local?.installation:
                throw SetupError(
                    .configuration,
                    "the cluster may still work: \(place) answers, but has another secret or an older version; "
                        + "if gotunnelctl leader there shows none, stop that server and repeat this command")
            case .none where survivor.name == name && survivor.installation != self.local?.installation:
                throw SetupError(.configuration, "\(place) still runs; restore there, or stop it for good")
            case .none, .unknown: break
            }
        }
        let others: [String] = survivors.map(\.name).filter { $0 != name }
        var lines: [String] = []
        if self.local?.stored != nil {
            lines.append("\(name) becomes the only voter. Do this only if the other controllers are lost, and not just cut off.")
        }
        if !others.isEmpty {
            lines.append(
                "Still running, without a leader: \(others.joined(separator: ", ")). Changes that only they know are lost; to keep "
                    + "them, run gotunnelctl restore there instead.")
        }
        return lines
    }

    /// The later of the backup's state and this controller's own.
    var state: StoredState { self.usesOwnState ? self.local?.stored?.state ?? self.backup.state : self.backup.state }

    var usesOwnState: Bool { self.local?.stored.map { $0.state.index >= self.backup.state.index } ?? false }

    private static func living(_ evidence: String) -> SetupError {
        SetupError(
            .configuration,
            "the cluster is alive (\(evidence)), and is not overwritten; to replace a lost controller, use gotunnelctl invite "
                + "NAME --controller --replace")
    }
}
