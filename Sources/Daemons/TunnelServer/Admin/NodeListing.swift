import AdminModel
import Support

/// Joins what a server knows of controllers, workers and other Nodes into the rows of `/v1/nodes`. Pure.
struct NodeListing {
    /// A Kubernetes Node that is neither a controller nor a worker.
    struct OtherNode {
        let name: String
        let address: String?
        var isCutOff: Bool = false
    }

    let status: ServerStatus
    let now: Timestamp
    var ownFindings: [ReportedFinding] = []
    /// The keys are the controllers' names.
    var controllerAddresses: [String: String] = [:]
    var workers: [WorkerRow] = []
    /// The workers that the controllers dial.
    var dialled: Set<String> = []
    /// The InternalIPs of the clients whose Nodes have no node address.
    var ordinary: [String: String] = [:]
    var others: [OtherNode] = []
    /// What Kubernetes holds against a Node, by its name.
    var complaint: (String) -> String? = { _ in nil }
    /// The rows of the node network, and of the workers that this server dials.
    var routes: [RouteRow] = []
    var exposures: [ExposureRow] = []
    /// The keys are the workers' names.
    var subnets: [String: [SubnetRow]] = [:]

    /// The controllers come first, and then the workers, each by name.
    var rows: [NodeRow] {
        let controllers: [NodeRow] = [self.own] + self.peers.map(self.row)
        let problems: [String: [ReportedFinding]] = self.problems
        let exposures: [String: [ReportedFinding]] = self.unhealthyExposures
        let daemons: [NodeRow] =
            controllers.sorted { $0.name < $1.name }
            + self.workers.map { self.row(of: $0, problems: problems, exposures: exposures[$0.name] ?? []) }
        let others: [NodeRow] = self.others.sorted { $0.name < $1.name }.map { Self.row(of: $0, problems: problems) }
        return (daemons.map(Self.judgingVersion) + others).map(self.judgingReadiness)
    }

    /// A machine that is offline explains its Node.
    private func judgingReadiness(of machine: NodeRow) -> NodeRow {
        guard machine.state != .offline, let reason = self.complaint(machine.name) else { return machine }
        var row: NodeRow = machine
        row.findings.append(Self.finding("its Node \(PrintableText.clean(reason, limit: 220))"))
        return row
    }

    /// A version that is refused explains whatever else is wrong, so it comes first.
    private static func judgingVersion(of machine: NodeRow) -> NodeRow {
        guard let refusal = machine.version.flatMap({ Version.refusal(of: machine.name, running: $0) }) else { return machine }
        var row: NodeRow = machine
        row.findings.insert(Self.finding(refusal), at: 0)
        return row
    }

    // MARK: Controllers

    /// A learner that is down is still a machine of the cluster, though nothing counts on it.
    private var peers: [PeerStatus] {
        let expected: [PeerStatus] = self.status.expectedPeers
        return expected + self.status.peers.filter { $0.state != .unlinked && !expected.contains($0) }
    }

    private var own: NodeRow {
        var row: NodeRow = self.controller(self.status.name, .online)
        row.path = "this machine"
        row.version = self.status.version
        row.build = self.status.process.build
        let lacksLeader: Bool = self.status.role != .single && self.status.leader == nil
        let leadership: String? = self.status.waiting ?? (lacksLeader ? "it has no leader; run gotunnelctl doctor" : nil)
        var messages: [String?] = [self.status.reason, leadership]
        if self.status.lacksState {
            messages = ["it has no cluster state, so it knows no workers; \(ServerStatus.remedyForLostState)"]
        }
        row.findings = messages.compactMap { $0.map(Self.finding) } + row.findings + self.ownFindings
        return row
    }

    private func row(of peer: PeerStatus) -> NodeRow {
        var row: NodeRow = self.controller(peer.name, NodeRow.State(peer.state))
        row.version = peer.version
        row.build = peer.build
        row.addr = peer.addr.isEmpty ? nil : peer.addr
        if row.state == .online {
            row.path = "direct"
            row.rttSeconds = peer.rttSeconds
            row.findings += peer.findings ?? []
        } else if row.state != .restarting {
            let silence: String = peer.state == .left ? "its server has stopped" : "it does not answer \(self.status.name)"
            // A controller that is refused never links, so the dial's failure is listed under its address.
            let refusal: String? = self.status.peers.compactMap(\.reason).first { Version.isRefusal($0, of: peer.name) }
            row.findings.insert(Self.finding(refusal ?? peer.reason ?? silence), at: 0)
        }
        row.findings += (self.status.policyDifferences ?? []).filter { $0.server == peer.name }.map {
            Self.finding($0.description)
        }
        return row
    }

    private func controller(_ name: String, _ state: NodeRow.State) -> NodeRow {
        var row = NodeRow(name: name, role: .controller, state: state)
        row.nodeAddress = self.controllerAddresses[name]
        row.vote = self.vote(of: name)
        if row.vote == .lost { row.findings = [Self.finding("it has lost its vote; run gotunnelctl cluster add \(name)")] }
        return row
    }

    private func vote(of name: String) -> NodeRow.Vote? {
        if name == self.status.leader { return .leader }
        guard !self.status.voters.isEmpty else { return nil }
        guard self.status.voters.contains(name) else { return .learner }
        return (self.status.lostVotes ?? []).contains(name) ? .lost : .voter
    }

    // MARK: Workers and other Nodes

    /// What this server has found wrong with the routes to other machines, by their name or their address.
    private var problems: [String: [ReportedFinding]] {
        var problems: [String: [ReportedFinding]] = [:]
        for route in self.routes {
            guard let reason = route.reason else { continue }
            let subject: String? = route.kind == .path ? "cannot \(route.via?.description ?? "dial")" : nil
            problems[route.client ?? route.destination, default: []].append(ReportedFinding(subject: subject, message: reason))
        }
        return problems
    }

    /// The keys are the workers' names.
    private var unhealthyExposures: [String: [ReportedFinding]] {
        var problems: [String: [ReportedFinding]] = [:]
        for exposure in self.exposures where !exposure.healthy {
            let finding = ReportedFinding(subject: "exposure \(exposure.name)", message: exposure.reason ?? "unhealthy")
            problems[exposure.client, default: []].append(finding)
        }
        return problems
    }

    private func row(of worker: WorkerRow, problems: [String: [ReportedFinding]], exposures: [ReportedFinding]) -> NodeRow {
        let linked: [String] = worker.links.filter(\.linked).map(\.server)
        var row = NodeRow(name: worker.name, role: .worker, state: worker.state == .online ? .online : .offline)
        row.nodeAddress = self.ordinary[worker.name] ?? worker.nodeAddress
        row.ordinary = self.ordinary[worker.name] == nil ? nil : true
        row.version = worker.version
        row.build = worker.build
        row.addr = worker.addr
        row.lastSeen = worker.lastSeen
        row.controllers = linked
        row.subnets = self.subnets[worker.name]
        guard worker.state == .online else {
            // Report only the worker's absence, which is why its routes and exposures are down.
            row.findings = [Self.finding(self.absence(of: worker))]
            return row
        }
        let forwarded: [String] = worker.links.filter { $0.forwarded ?? false }.map(\.server)
        row.forwarded = forwarded.isEmpty ? nil : forwarded
        row.path = Self.path(
            to: linked.filter { !forwarded.contains($0) }, forwarded, isDialled: self.dialled.contains(worker.name))
        row.rttSeconds = worker.links.first { $0.server == self.status.name }?.rttSeconds
        row.findings = problems[worker.name] ?? []
        row.findings += problems[worker.nodeAddress ?? ""] ?? []
        row.hasBrokenRoute = !row.findings.isEmpty
        row.findings += exposures + (worker.findings ?? [])
        return row
    }

    /// Such as `linked to c1; forwarded to c2,c3`.
    private static func path(to direct: [String], _ forwarded: [String], isDialled: Bool) -> String {
        let groups: [(verb: String, names: [String])] = [
            (isDialled ? "dialled by" : "linked to", direct), ("forwarded to", forwarded),
        ]
        return groups.filter { !$0.names.isEmpty }.map { "\($0.verb) \($0.names.joined(separator: ","))" }.joined(separator: "; ")
    }

    private func absence(of worker: WorkerRow) -> String {
        var text: String =
            worker.lastSeen.map { "last seen \(HumanText.duration(self.now.seconds(since: $0))) ago" } ?? "not seen yet"
        if self.dialled.contains(worker.name), let route = self.routes.first(where: { $0.destination == worker.name }),
            let via = route.via, let reason = route.reason
        {
            text += "; cannot \(via): \(reason)"
        }
        let unreached: [String] = self.status.unreachedPeers
        return unreached.isEmpty ? text : "\(text); it may be linked to \(unreached.joined(separator: ", "))"
    }

    private static func row(of node: OtherNode, problems: [String: [ReportedFinding]]) -> NodeRow {
        var row = NodeRow(name: node.name, role: .other, state: .unknown)
        row.nodeAddress = node.address
        row.path = "no tunnel"
        row.findings = problems[node.address ?? ""] ?? []
        if node.isCutOff, row.findings.isEmpty {
            let causes: String = "it lacks a route to node_cidr, or its firewall drops TCP 10250 from there"
            row.findings = [Self.finding("it has no way to the workers: \(causes); gotunnelctl doctor has the remedies")]
        }
        row.hasBrokenRoute = !row.findings.isEmpty
        return row
    }

    private static func finding(_ message: String) -> ReportedFinding { ReportedFinding(subject: nil, message: message) }
}

extension NodeRow.State {
    fileprivate init(_ state: PeerStatus.State) {
        switch state {
        case .alive: self = .online
        case .suspect: self = .suspect
        case .restarting: self = .restarting
        case .dead, .left, .unlinked: self = .offline
        }
    }
}
