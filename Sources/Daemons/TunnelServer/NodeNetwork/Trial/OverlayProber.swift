import Addresses
import AdminModel
import Kubernetes
import NodeNetwork
import Support
import TunnelWire

/// Has an overlay's packets sent between Nodes, and traces them at both ends. That needs no CNI, so it works before a worker is a
/// Node.
struct OverlayProber: Sendable {
    let shared: SharedState
    let inquiries: InquiryRouter

    private enum Result: Sendable {
        case passed
        case failed(OverlayTrial.Failure)
        case omitted(name: String, reason: String)
    }

    /// No pair begins later, whatever the cluster's size.
    private static let timeLimit: Duration = .seconds(5)
    private static let noTime: String = "the trial is limited to 5 s"
    /// A daemon has at most four traces at a time.
    private static let width: Int = 3
    private static let attempts: Int = 4
    private static let pause: Duration = .milliseconds(400)
    private static let nodeLimit: Int = 4 * Inquiry.probeLimit

    /// - Parameter client: a worker or an ordinary Node; nil for all, each with one other.
    func trial(of client: String?) async -> OverlayTrial {
        guard let table = self.shared.routing.nodes?.current else { return OverlayTrial() }
        let deadline: ContinuousClock.Instant = .now + Self.timeLimit
        let (ends, offline): ([OverlayPair.End], [String]) = self.ends(in: table, including: client)
        let hasWorkers: Bool = client.map(table.hasNodeAddress) ?? ends.contains { $0.role == .worker }
        async let wayBack: WayBackVerdict? = hasWorkers ? self.wayBack(besides: client) : nil
        var results: [Result] = await Self.pairs(among: ends, of: client).concurrentMap(width: Self.width) { pair in
            guard let port = self.shared.nodeDevice?.overlayPorts.first else {
                return .omitted(name: pair.second.name, reason: "the CNI has no overlay over UDP on \(self.shared.name)")
            }
            guard .now < deadline else { return .omitted(name: pair.second.name, reason: Self.noTime) }
            return await self.trace(pair, port: UInt16(port), until: deadline)
        }
        results += offline.map { .omitted(name: $0, reason: "they take no packets at present") }
        let verdict: WayBackVerdict? = await wayBack
        results += (verdict?.nodes ?? []).filter { !$0.isCutOff }.map { .omitted(name: $0.name, reason: Self.omission(of: $0)) }
        if !results.isEmpty, self.shared.nodeDevice?.assignment?.isDualStack ?? false {
            results.append(.omitted(name: "IPv6 overlays", reason: "only IPv4 is tried"))
        }
        return Self.trial(from: results, cutOffNodes: verdict?.refusal)
    }

    private static func omission(of node: WayBackVerdict.Node) -> String {
        if node.hasWay { return "they run no gotunnel, so only their route to the workers was tried" }
        return node.outcomes.isEmpty ? Self.noTime : "they run no gotunnel, and answer no controller"
    }

    /// Nil if there is no Node without a daemon. `gotunnelctl nodes` then shows the result too.
    /// - Parameter client: its own Node needs no way to it.
    func wayBack(besides client: String?) async -> WayBackVerdict? {
        guard let range = self.shared.settings.current.kubernetes?.nodeCIDR else { return nil }
        let own: String? = client.map { self.shared.enrolment.records.move(of: $0)?.node ?? $0 }
        var nodes: [WayBackVerdict.Node] = WayBack(shared: self.shared).nodes.filter { $0.value != own }
            .sorted { $0.value < $1.value }.map { WayBackVerdict.Node(name: $0.value, address: $0.key) }
        guard !nodes.isEmpty else { return nil }
        let peers: [String] = self.shared.directory.otherServers.filter { $0.member.state == .alive }.map(\.member.name)
        for index in nodes.indices {
            let name: String = nodes[index].name
            nodes[index].isControlPlane = self.shared.routing.watcher?.withView { $0.node(named: name)?.isControlPlane } ?? false
            nodes[index].hasServer = name == self.shared.name || peers.contains(name)
            nodes[index].isEnrolled = self.shared.enrolment.worker(name) != nil
        }
        // At another site, a Node may have its way through another controller.
        for controllers in [[self.shared.name], peers] {
            let open: [Int] = nodes.indices.prefix(Self.nodeLimit).filter { !nodes[$0].hasWay }
            let calls: [(controller: String, indices: [Int], probes: [Probe])] = controllers.flatMap { controller in
                stride(from: 0, to: open.count, by: Inquiry.probeLimit).map { start in
                    let indices = Array(open[start...].prefix(Inquiry.probeLimit))
                    return (controller, indices, indices.map { Probe(.tcp, address: "\(nodes[$0].address)") })
                }
            }
            let answers: [InquiryAnswer] = await calls.concurrentMap {
                await self.ask(Inquiry(.call, $0.probes), of: $0.controller, as: .controller)
            }
            for (call, answer) in zip(calls, answers) {
                for (index, outcome) in zip(call.indices, answer.outcomes ?? []) { nodes[index].outcomes.append(outcome) }
            }
        }
        self.shared.routing.nodes?.cutOffNodes.replace(with: Set(nodes.filter(\.isCutOff).map(\.name)))
        return WayBackVerdict(nodes: nodes, range: range)
    }

    // MARK: Choosing

    /// The controllers come first, then the ordinary Nodes, and then the workers in a random order.
    private func ends(in table: NodeTable, including client: String?) -> (online: [OverlayPair.End], offline: [String]) {
        var ends: [OverlayPair.End] = []
        for (address, owner) in table.owners {
            switch owner {
            case .own where address.ip == table.assignment?.controller?.internalIP:
                ends.append(.init(name: self.shared.name, role: .controller, address: address))
            case .server(let name, isInternalIP: true): ends.append(.init(name: name, role: .controller, address: address))
            case .ordinary(let name) where name != client || !table.hasNodeAddress(name):
                ends.append(.init(name: name, role: .ordinaryNode, address: address))
            case .worker(let name) where name == client || table.moves[name] == nil:
                ends.append(.init(name: name, role: .worker, address: address))
            default: break
            }
        }
        func isOnline(_ end: OverlayPair.End) -> Bool {
            end.role == .controller || end.name == client || !self.shared.routing.packetCarriers(of: end.name).isEmpty
        }
        let online: [OverlayPair.End] = ends.filter(isOnline).shuffled()
        let ordered: [OverlayPair.End] = [.controller, .ordinaryNode, .worker].flatMap { role in online.filter { $0.role == role }
        }
        return (ordered, ends.filter { !isOnline($0) }.map(\.name))
    }

    /// One end of each is a worker, because the others need no tunnel between them.
    static func pairs(among ends: [OverlayPair.End], of client: String?) -> [OverlayPair] {
        guard let client else {
            let workers: [OverlayPair.End] = ends.filter { $0.role == .worker }
            let others: [OverlayPair.End] = ends.filter { $0.role != .worker }
            guard !workers.isEmpty, !others.isEmpty else { return [] }
            return (0..<max(workers.count, others.count)).map { index in
                let worker: OverlayPair.End = workers[index % workers.count]
                let other: OverlayPair.End = others[index % others.count]
                return index < others.count ? OverlayPair(worker, other) : OverlayPair(other, worker)
            }
        }
        guard let own = ends.first(where: { $0.name == client && $0.role != .controller }) else { return [] }
        return ends.filter { $0 != own && (own.role == .worker || $0.role == .worker) }.map { OverlayPair(own, $0) }
    }

    // MARK: Tracing

    private func trace(_ pair: OverlayPair, port: UInt16, until deadline: ContinuousClock.Instant) async -> Result {
        let probes: [Probe] = pair.probes(port: port, tag: .random(in: Probe.tags))
        var watching: [InquiryAnswer] = await self.ask(.watch, probes, pair)
        // Workers that join together take turns at a controller.
        while watching.contains(where: { $0.isBusy ?? false }), .now < deadline, await Task.pause(for: Self.pause) {
            watching = await self.ask(.watch, probes, pair)
        }
        var refusal: String? = Self.refusal(in: watching, of: pair)
        var traced: OverlayPair = pair
        for attempt in 0..<Self.attempts where refusal == nil && traced.progress == .open {
            if attempt > 0 { await Task.pause(for: Self.pause) }
            let sent: [InquiryAnswer] = await self.ask(.send, probes, pair)
            let read: [InquiryAnswer] = await self.ask(.read, probes, pair)
            refusal = Self.refusal(in: sent, of: pair) ?? Self.refusal(in: read, of: pair)
            traced.add(read.map { $0.trace ?? TraceReport(ends: []) })
        }
        _ = await self.ask(.unwatch, probes, pair)
        if traced.progress == .passed { return .passed }
        return refusal.map { .omitted(name: pair.second.name, reason: $0) } ?? .failed(traced.failure)
    }

    private func ask(_ action: Inquiry.Action, _ probes: [Probe], _ pair: OverlayPair) async -> [InquiryAnswer] {
        await Array(zip(pair.ends, probes)).concurrentMap { end, probe in
            await self.ask(Inquiry(action, [probe]), of: end.name, as: end.role == .controller ? .controller : .worker)
        }
    }

    private func ask(_ inquiry: Inquiry, of machine: String, as role: NodeRow.Role) async -> InquiryAnswer {
        do { return try await self.inquiries.ask(InquiryRequest(machine: machine, role: role, inquiry: inquiry)) } catch {
            return InquiryAnswer(refusal: "\(error)")
        }
    }

    private static func refusal(in answers: [InquiryAnswer], of pair: OverlayPair) -> String? {
        zip(pair.ends, answers).lazy.compactMap { end, answer in
            answer.refusal.map { "\(end.name) takes no part: \(PrintableText.clean($0, limit: 200))" }
        }.first
    }

    private static func trial(from results: [Result], cutOffNodes: String?) -> OverlayTrial {
        var trial = OverlayTrial()
        trial.cutOffNodes = cutOffNodes
        var omitted: [String: [String]] = [:]
        for result in results {
            switch result {
            case .passed: trial.passed += 1
            case .failed(let failure): if trial.failures.count < OverlayTrial.listLimit { trial.failures.append(failure) }
            case .omitted(let name, let reason): omitted[reason, default: []].append(name)
            }
        }
        trial.omissions = omitted.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }.prefix(OverlayTrial.listLimit)
            .map {
                .init(names: Array($1.sorted().prefix(OverlayTrial.listLimit)), count: $1.count, reason: $0)
            }
        return trial
    }
}
