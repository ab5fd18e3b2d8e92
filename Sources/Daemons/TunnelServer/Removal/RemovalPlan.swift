import AdminModel
import ClusterAPI
import ClusterRecords
import ServerFiles
import Support
import TunnelWire

/// Finds the machine that `gotunnelctl remove` names, and says what its removal does and leaves. Pure.
struct RemovalPlan {
    let name: String
    /// The server that the operator asks.
    let own: ServerName
    let view: ClusterView
    var known = KnownPeers()
    /// Whether a client of this name has a session on any server.
    var isOnline: Bool = false
    /// Whether a client of this name is reported as missing.
    var isMissed: Bool = false
    /// Whether Kubernetes has a Node of this name.
    var isNode: Bool = false
    var isControlPlaneNode: Bool = false
    var reservedPorts: [UInt16] = []
    /// The workers that are linked to no other server than the one of this name.
    var dependants: [String] = []
    /// False if the servers authenticate each other with certificates.
    var hasClusterSecret: Bool = true

    private var records: Records { self.view.records }
    private var member: MemberView? { self.view.members.first { $0.name == self.name } }
    var voter: Voter? { self.view.leadership?.voters.voter(named: self.name) }

    var isController: Bool {
        if self.voter != nil || self.member != nil || self.view.retired.contains(self.name) { return true }
        let keys: [String] = [RecordKind.controller.key(self.name), RecordKind.server.key(self.name)]
        return keys.contains { self.records[$0] != nil } || self.records.nodeAddress(of: .server(self.name)) != nil
    }

    /// `cluster remove` and a restore leave a record too, but do not rotate. Nor did a removal before 0.9.0.
    var needsRotation: Bool {
        self.hasClusterSecret && (self.isController || self.records[RecordKind.departed.key(self.name)] == nil)
    }

    var isWorker: Bool {
        if self.records.worker(self.name) != nil || self.isOnline || !self.reservedPorts.isEmpty { return true }
        if self.isMissed, !self.records.hasRemoved(worker: self.name) { return true }
        return self.records.nodeAddress(of: .worker(self.name)) != nil
            || self.records.invitations.contains { $0.worker == self.name }
    }

    func result(for requested: RemovalRequest.Role?, now: Timestamp) throws(AdminError) -> RemovalResult {
        var result = RemovalResult(name: self.name, role: try self.role(requested))
        switch result.role {
        case .worker: try self.describeWorker(in: &result, now: now)
        case .controller: try self.describeController(in: &result, now: now)
        }
        // A worker may have joined under a controller's name, before servers refused that.
        if self.isNode, result.role == .controller || !self.isControlPlaneNode {
            result.remaining.append("if it leaves Kubernetes too, delete its Node: kubectl delete node \(self.name)")
        }
        return result
    }

    /// The record that takes a controller's place.
    /// - Parameter isFinal: whether the controller is to stop serving if it runs or returns.
    func formerController(isFinal: Bool) -> FormerController {
        var former: FormerController = self.records.formerController(self.name) ?? FormerController(.gone, addresses: [])
        let remembered: [PeerAddress] = self.known.servers[self.name].map { $0.peer + $0.former.reversed() } ?? []
        former.addresses = ((self.member?.addresses ?? []) + remembered + former.addresses).distinct
        if isFinal, let id = self.member?.id ?? self.voter?.id ?? former.voter ?? self.records.serverKey(self.name)?.id {
            former.fate = .removed(voter: id)
        } else if former.fate == .lost || former.survivor != nil {
            former.fate = .gone
        }
        return former
    }

    private func role(_ requested: RemovalRequest.Role?) throws(AdminError) -> RemovalRequest.Role {
        let mayBeController: Bool = requested != .worker
        let mayBeWorker: Bool = requested != .controller
        if requested == nil, self.isController, self.isWorker {
            throw AdminError(400, "a controller and a worker are called \(self.name); pass --controller or --worker")
        }
        if mayBeController, self.isController { return .controller }
        if mayBeWorker, self.isWorker { return .worker }
        if mayBeController, self.records.formerController(self.name) != nil { return .controller }
        if mayBeWorker, self.records.hasRemoved(worker: self.name) { return .worker }
        throw .notFound(
            "no \(requested?.rawValue ?? "machine") is called \(self.name); see gotunnelctl nodes, or revoke")
    }

    private func describeWorker(in result: inout RemovalResult, now: Timestamp) throws(AdminError) {
        let isEnrolled: Bool = self.records.worker(self.name) != nil
        guard isEnrolled || !self.isOnline else {
            throw AdminError(
                409,
                "\(self.name) is linked with a hand-written token or certificate, and would return at once; stop it, or take its "
                    + "credential out of the servers' configuration and reload, then repeat this command")
        }
        result.changed = self.isWorker
        if isEnrolled { result.effects.append("its token is revoked") }
        if self.isOnline { result.effects.append("it is online, and all its connections through the tunnel end") }
        if self.records.invitations.contains(where: { $0.worker == self.name && $0.isOpen(at: now) }) {
            result.effects.append("its open invitations are cancelled")
        }
        if let address = self.records.nodeAddress(of: .worker(self.name)) {
            result.effects.append("its node address \(address) is released")
        }
        if !self.reservedPorts.isEmpty {
            let ports: String = PrintableText.list(self.reservedPorts.map(\.description), limit: 10)
            result.effects.append("its fixed ports are released: \(ports)")
        }
        if result.changed { result.effects.append("it is no longer listed, or reported as missing") }
        result.remaining = self.records.waysBack(for: self.name, as: .worker, at: now)
        if !isEnrolled, result.changed {
            result.remaining.append("if it has a hand-written token or certificate, take that out of the servers' configuration")
        }
        result.remaining.append("if the machine stays in use and has not left yet, run there: gotunnelctl leave")
    }

    private func describeController(in result: inout RemovalResult, now: Timestamp) throws(AdminError) {
        guard self.name != self.own else {
            throw AdminError(409, "\(self.name) is this controller; run this on another one, or gotunnelctl leave here")
        }
        let others: [PeerAddress] = self.view.members.filter { $0.name != self.name }.flatMap(\.addresses)
        result.addresses = self.formerController(isFinal: true).addresses.filter { !others.contains($0) }.map(\.text)
        result.changed = self.isController || self.needsRotation
        if self.voter != nil, let voters = self.view.servers(under: .embedded)?.filter({ $0 != self.name }) {
            let tolerance: String = voters.count < 3 ? "; the cluster then tolerates no failure" : ""
            result.effects.append("it loses its vote, which leaves \(voters.joined(separator: ", "))\(tolerance)")
        }
        if self.view.linked.contains(self.name) {
            result.effects.append("it is running, and stops serving: its connections end, and its apiserver reaches no worker")
        }
        if !self.dependants.isEmpty {
            result.effects.append(
                "these workers have no other link at present: \(PrintableText.list(self.dependants, limit: 10))")
        }
        if self.isController { result.effects.append("it is no longer listed, dialled, or reported as down") }
        if self.needsRotation {
            result.effects.append("the cluster secret is replaced, and open invitations for controllers are cancelled")
        }
        if !self.hasClusterSecret { result.remaining.append("unless its disk is erased, revoke its certificate") }
        if self.hasClusterSecret, self.view.leadership?.engine == .etcd {
            result.remaining.append("unless its disk is erased, end its access to etcd")
        }
        result.remaining += [
            "if the machine stays in use or comes back, and has not left yet, run there: gotunnelctl leave --force",
            "take its address out of DNS and load balancers; other machines' configuration files may keep it",
        ]
    }
}
