import ClusterAPI
import ClusterRecords
import TunnelWire

/// Who gets a new cluster secret: the voters, and no other server. Pure.
struct RotationPlan: Equatable {
    struct Recipient: Equatable {
        var name: ServerName
        var publicKey: [UInt8]
        /// Nil for this server, and for one that is not linked.
        var address: PeerAddress?
    }

    private(set) var recipients: [Recipient] = []
    /// Linked voters whose key is not among the records yet.
    private(set) var awaited: [ServerName] = []
    /// Voters that are not linked and have never published a key.
    private(set) var keyless: [ServerName] = []
    /// Running or former members that are not voters.
    private(set) var lockedOut: [ServerName] = []
    /// Why the rotation must not begin.
    private(set) var obstacle: String?
    private let usesEtcd: Bool

    init(on own: ServerName, _ view: ClusterView, _ records: Records, force: Bool) {
        self.usesEtcd = view.leadership?.engine == .etcd
        let voters = view.leadership?.voters.voters ?? []
        for voter in voters {
            let isUp = voter.name == own || view.linked.contains(voter.name)
            if let key = records.serverKey(voter.name), key.id == voter.id {
                let address = view.members.first { $0.name == voter.name }?.addresses.first
                self.recipients.append(
                    Recipient(name: voter.name, publicKey: key.publicKey, address: voter.name == own || !isUp ? nil : address))
            } else if isUp {
                self.awaited.append(voter.name)
            } else {
                self.keyless.append(voter.name)
            }
        }
        let names = Set(voters.map(\.name))
        self.lockedOut = view.retired.union(view.members.map(\.name)).subtracting(names).sorted()
        // A server that lost its state is linked under a voter's name, with another id.
        let learner = view.members.first { member in
            view.linked.contains(member.name) && !view.retired.contains(member.name)
                && !voters.contains { $0.name == member.name && $0.id == member.id }
        }
        if !names.contains(own) {
            self.obstacle = "this server is not a voter: run the command on one"
        } else if let learner, !force {
            self.obstacle =
                "\(learner.name) is linked but not a voter, so it would be locked out: "
                + "run gotunnelctl cluster add \(learner.name) first, or pass --force"
        }
        // With `force`, such a server is not waited for.
        self.awaited.removeAll { name in
            view.members.contains { $0.name == name && $0.id != voters.first { $0.name == name }?.id }
        }
    }

    /// The result for the operator, once every recipient that is linked has the secret.
    func messages(on own: ServerName) -> [String] {
        let up = self.recipients.filter { $0.name == own || $0.address != nil }
        let down = self.recipients.filter { $0.name != own && $0.address == nil }
        let rejoin = "run gotunnelctl leave --force there, and join with an invitation from gotunnelctl invite"
        return ["the cluster secret is replaced on \(up.map(\.name).joined(separator: ", "))"]
            + down.map { "\($0.name) is not linked: it fetches the new secret with its own key when it returns" }
            + self.keyless.map { "\($0) is not linked and has no key of its own: \(rejoin) \($0) --controller --replace" }
            + self.lockOut
    }

    private var lockOut: [String] {
        let names: String = self.lockedOut.joined(separator: ", ")
        guard self.usesEtcd else { return names.isEmpty ? [] : ["locked out: \(names)"] }
        let warning: String =
            "WARNING: this does not end a removed server's access to etcd, where it can read and change the workers' keys; "
            + "end that access first, then repeat this command: "
            + "see \"After a controller was compromised\" in docs/tasks/credentials.md"
        return names.isEmpty ? [warning] : ["can no longer link: \(names)", warning]
    }
}
