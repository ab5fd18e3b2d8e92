import Addresses
import ClusterRecords
import Kubernetes

/// Decides whether a new worker may become the Node of its name. Kubernetes has one Node for a name, and a second kubelet would take
/// it over. Pure.
///
/// Two homes may both have a `raspberrypi` at 192.168.1.10, so having one of the Node's addresses is not enough. The machine must
/// also be a Node already, call from that address, or be invited for it.
struct NodeNameCheck {
    let name: String
    /// Whether a server has the name.
    var isServer: Bool = false
    var node: Node?
    /// Whether a worker of this name has made that Node, and has since left, or was revoked. Its name is free again.
    var isLeftByWorker: Bool = false

    /// Nil if it may.
    func refusal(of applicant: Applicant, from source: IPAddress?, invitedBy invitation: InvitationRecord) -> String? {
        let isSameMachine: Bool = (applicant.addresses ?? []).contains { address in
            let hasProof: Bool = applicant.isNode || address == source || address == invitation.place.nodeIP
            return hasProof && self.node?.addresses.contains(.address(address)) ?? false
        }
        guard !isSameMachine else { return nil }
        let invite: String = invitation.terms.names.isExact ? "get an invitation with gotunnelctl invite NAME, and " : ""
        let remedy = "choose another name: \(invite)repeat this command with --name NAME"
        if self.isServer || self.node?.isControlPlane ?? false {
            return "\(self.name) is already the name of a controller, and Kubernetes has one Node for a name; \(remedy)"
        }
        guard let node, !self.isLeftByWorker, !invitation.replaces else { return nil }
        return "\(self.name) is already the name of another machine's Node\(node.primaryAddress.map { ", at \($0)" } ?? ""); "
            + "\(remedy). If this machine is that Node, use gotunnelctl invite \(self.name) --replace instead; "
            + "if that machine is gone, kubectl delete node \(self.name)"
    }
}

extension NodeNameCheck {
    /// Nil without Kubernetes, and for a worker that is enrolled: the records decide about that one.
    init?(_ name: String, in shared: SharedState) {
        guard let watcher = shared.routing.watcher, shared.enrolment.worker(name) == nil else { return nil }
        self.init(name: name)
        let voters: [String] = shared.directory.leadership?.voters.voters.map(\.name) ?? []
        self.isServer = (voters + [shared.name]).contains(name)
        self.node = watcher.withView { $0.node(named: name) }
        let nodeCIDR: CIDR? = shared.routing.nodes == nil ? nil : shared.settings.current.kubernetes?.nodeCIDR
        let hasNodeAddress: Bool = self.node?.internalIPv4.flatMap { nodeCIDR?.contains($0) } ?? false
        self.isLeftByWorker = hasNodeAddress || shared.routing.isTunnelled(name)
    }

    /// The Node that the machine is already, and that reaches the cluster by itself. Two homes may both have a 192.168.1.10, so a
    /// Node of another name counts only if the request comes from its address.
    func ownNode(ofMachineWith addresses: [IPAddress], source: IPAddress?, in shared: SharedState) -> Applicant.OwnNode? {
        let atSource: Node? = source.flatMap(shared.node)
        guard let node = self.node ?? atSource, !node.isControlPlane, let address = node.internalIPv4, addresses.contains(address)
        else { return nil }
        let isReturning: Bool = shared.enrolment.records.move(of: self.name)?.ownAddress == address
        let isDirect: Bool = !self.isLeftByWorker && !shared.routing.isTunnelled(node.name)
        return isReturning || isDirect ? Applicant.OwnNode(name: node.name, address: address) : nil
    }
}

extension SharedState {
    func node(withInternalIP address: IPAddress) -> Node? {
        self.routing.watcher?.withView { $0.nodes(withAddress: .address(address)).first { $0.internalIPv4 == address } }
    }

    /// Throws if a Node that becomes a worker now would get no trial, and so lose its own way at once.
    func expectTrialToProtect(_ applicant: Applicant, named name: String) throws(EnrolmentError) {
        guard self.routing.nodes != nil else { return }
        if applicant.isNode, self.routing.watcher?.withView({ $0.nodes.isLoaded }) == false {
            throw EnrolmentError(.unanswered, "it has not read the Nodes, and \(name) may be one of them; check its apiserver")
        }
        guard applicant.ownNode != nil, let older = self.directory.server(before: "0.9.0") else { return }
        throw EnrolmentError(.refused, "\(name) is a Node, whose pods \(older) would cut off: upgrade every controller first")
    }
}
