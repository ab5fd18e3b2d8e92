import ClusterAPI
import ClusterCore
import ClusterRuntime
import Support
import TunnelWire

@testable import TunnelServer
@testable import TunnelTransport

/// The product's consensus, link checks and split detection on a simulated network, with instant messages and disks.
struct SimulatedControllers {
    struct Host {
        let voter: Voter
        let installation: WireID
        var disk: StoredState?
        var isFounder = false
        /// The machines that it dials, as its configuration and `peers.json` name them.
        var peers: [ServerName: Int] = [:]
        /// Nil while the server is stopped.
        var node: ClusterNode?
        var detector = SplitDetector()
        var verdict = SplitVerdict()
        /// The machine at the other end of each control link.
        var links: [ServerName: Int] = [:]
        var goal: EtcdGoal?
        var etcdView: EtcdView?

        var records: Records { self.disk?.state.records ?? [:] }
        var timeline: WireID? { self.records.timeline?.id }

        var view: ClusterView {
            var view = ClusterView()
            guard let node else { return view }
            view.leadership = node.leadership
            view.members = node.listedMembers
            view.committed = node.committed
            view.records = node.records
            view.retired = node.retired
            view.refused = node.refused
            view.linked = Set(self.links.keys)
            return view
        }

        var report: TimelineReport? { TimelineReport(of: self.voter, installation: self.installation, in: self.view) }

        var party: LocalParty {
            var party = LocalParty(
                role: .server, name: self.voter.name, installation: self.installation, instance: self.installation,
                cluster: self.disk?.cluster?.description ?? "", software: "")
            party.timeline = TimelineGate(self.disk?.state ?? AssignmentState())
            return party
        }
    }

    /// By the number of the machine.
    var hosts: [Int: Host] = [:]
    /// These machines reach only each other, and not etcd.
    var cutOff: Set<Int> = []
    /// These reach nothing, because their network has not come up yet.
    var offline: Set<Int> = []
    /// By how many hours each machine's clock is wrong.
    var clockErrors: [Int: Int64] = [:]
    /// Nil with the embedded engine.
    var etcd: SimulatedEtcd?
    /// Whether a message from one machine to another is lost.
    var loses: (_ message: ClusterMessage, _ from: Int, _ to: Int) -> Bool = { _, _, _ in false }
    /// How often a leader has taken a peer's state, and how often one was offered or sent on request.
    private(set) var catchUps = 0
    private(set) var copies = 0
    var rng: SeededGenerator
    private var now = Instant(nanoseconds: 0)
    private var answers: [UInt64: RequestOutcome] = [:]
    private var lastRequest: UInt64 = 0

    init(seed: UInt64) { self.rng = SeededGenerator(seed: seed) }

    var time: Timestamp { Timestamp(milliseconds: 1_800_000_000_000 + Int64(self.now.nanoseconds / 1_000_000)) }
    var running: [Int] { self.hosts.keys.sorted().filter { self.hosts[$0]?.node != nil } }

    static func address(of machine: Int) -> PeerAddress { PeerAddress(host: "m\(machine)", port: UInt16(machine)) }

    func clock(of machine: Int) -> Timestamp {
        Timestamp(milliseconds: self.time.milliseconds + self.clockErrors[machine, default: 0] * 3_600_000)
    }

    func neighbours(of machine: Int) -> [Int] {
        guard !self.offline.contains(machine) else { return [] }
        return self.running.filter {
            $0 != machine && !self.offline.contains($0) && self.cutOff.contains($0) == self.cutOff.contains(machine)
        }
    }

    func reachesEtcd(_ machine: Int) -> Bool { !self.cutOff.contains(machine) && !self.offline.contains(machine) }

    func dials(_ machine: Int, _ other: Int) -> Bool { self.hosts[machine]?.peers.values.contains(other) ?? false }

    mutating func start(_ machine: Int) {
        guard var host = self.hosts[machine], host.node == nil else { return }
        let address = Self.address(of: machine)
        var configuration = ClusterConfiguration(
            name: host.voter.name, id: host.voter.id, instance: .random(using: &self.rng), addresses: [address], peers: [address],
            ports: [], engine: self.etcd == nil ? .embedded : .etcd)
        configuration.mayBootstrapAlone = host.isFounder
        host.node = ClusterNode(configuration: configuration, stored: host.disk, now: self.now, rng: &self.rng)
        host.goal = nil
        host.etcdView = nil
        host.verdict = SplitVerdict()
        host.detector = SplitDetector()
        host.detector.start(now: self.now)
        self.hosts[machine] = host
        self.feed(.timer, to: machine)
    }

    mutating func stop(_ machine: Int) {
        self.hosts[machine]?.node = nil
        for peer in self.hosts[machine]?.links.values.sorted() ?? [] { self.unlink(machine, peer) }
    }

    /// Nil if no leader answers.
    mutating func administer(_ command: ClusterCommand, at machine: Int) -> RequestOutcome? {
        self.lastRequest += 1
        self.feed(.administer(id: self.lastRequest, command), to: machine)
        for _ in 0..<5 {
            self.run(seconds: 1)
            if self.answers[self.lastRequest] != nil { break }
        }
        self.feed(.withdraw(id: self.lastRequest), to: machine)
        return self.answers[self.lastRequest]
    }

    /// For a message that has been delayed.
    mutating func deliver(_ message: ClusterMessage, from sender: Int, to machine: Int) {
        if let name = self.hosts[sender]?.voter.name { self.feed(.received(message, from: name), to: machine) }
    }

    mutating func run(seconds: Int) {
        for _ in 0..<seconds {
            for machine in self.running { self.dial(from: machine) }
            for machine in self.running { self.ask(from: machine) }
            for machine in self.running { self.judge(machine) }
            self.etcd?.expire(now: self.now)
            for machine in self.running { self.useEtcd(from: machine) }
            let end = self.now + .seconds(1)
            while let due = self.hosts.values.compactMap({ $0.node?.deadline }).min(), due <= end {
                self.now = max(self.now, due)
                for machine in self.running {
                    if let deadline = self.hosts[machine]?.node?.deadline, deadline <= self.now { self.feed(.timer, to: machine) }
                }
            }
            self.now = end
        }
    }

    private mutating func dial(from machine: Int) {
        let neighbours = self.neighbours(of: machine)
        for peer in self.hosts[machine]?.links.values.sorted() ?? [] where !neighbours.contains(peer) {
            self.unlink(machine, peer)
        }
        for peer in neighbours where self.dials(machine, peer) && self.hosts[machine]?.links.values.contains(peer) == false {
            guard let one = self.hosts[machine], let other = self.hosts[peer], Self.accepts(one, other), Self.accepts(other, one)
            else { continue }
            self.hosts[machine]?.links[other.voter.name] = peer
            self.hosts[peer]?.links[one.voter.name] = machine
            self.feed([(.linked(Self.identity(of: other)), machine), (.linked(Self.identity(of: one)), peer)])
        }
    }

    private static func accepts(_ host: Host, _ peer: Host) -> Bool {
        guard host.links[peer.voter.name] == nil else { return false }
        let hello = peer.party.hello(method: .token, tokenID: "", nonce: [], resume: nil)
        return PeerCheck.objection(to: hello, of: host.party) == nil
    }

    private static func identity(of host: Host) -> PeerIdentity {
        PeerIdentity(
            name: host.voter.name, id: host.installation, instance: host.node?.configuration.instance ?? host.installation)
    }

    private mutating func unlink(_ machine: Int, _ peer: Int) {
        guard let one = self.hosts[machine]?.voter.name, let other = self.hosts[peer]?.voter.name else { return }
        self.hosts[machine]?.links[other] = nil
        self.hosts[peer]?.links[one] = nil
        self.feed([(.unlinked(other, .broken), machine), (.unlinked(one, .broken), peer)])
    }

    /// Reports go where a dial has found another timeline, and to the suspects. Linked peers say how far they are.
    private mutating func ask(from machine: Int) {
        guard let host = self.hosts[machine], host.disk?.cluster != nil else { return }
        let view = host.view
        var progress = ServerReport()
        progress.enforced = view.committed
        for peer in host.links.values.sorted() where self.hosts[peer]?.node?.refused.isEmpty == false {
            self.feed(.received(.duty(.report(progress)), from: host.voter.name), to: peer)
        }
        let suspects = view.suspects(own: host.voter, at: [Self.address(of: machine)], now: self.clock(of: machine))
        for peer in self.neighbours(of: machine) {
            guard let other = self.hosts[peer] else { continue }
            let isNoticed = self.dials(machine, peer) && other.timeline != host.timeline
            guard isNoticed || suspects.contains(Self.address(of: peer)), let own = host.report, let report = other.report else {
                continue
            }
            self.meet(report.addingTokens(of: other.records), on: machine)
            self.meet(own.addingTokens(of: host.records), on: peer)
        }
    }

    private mutating func meet(_ sent: TimelineReport, on machine: Int) {
        guard let report = try? TimelineReport(message: sent.message), let gate = self.hosts[machine]?.party.timeline else {
            return
        }
        let rival = Rival(name: report.name, installation: report.installation, host: "host", report: report)
        let isSurvivor = gate.awaits(report.installation, on: report.timeline?.id)
        self.hosts[machine]?.detector.meet(rival, isSurvivor: isSurvivor, now: self.now)
    }

    private mutating func judge(_ machine: Int) {
        guard var host = self.hosts[machine], let node = host.node else { return }
        if node.isRemoved {
            self.feed(.leave, to: machine)
            return self.stop(machine)
        }
        for member in node.listedMembers where member.name != host.voter.name {
            host.peers[member.name] = member.addresses.first.map { Int($0.port) } ?? host.peers[member.name]
        }
        let own = host.report
        if let own { host.verdict = SplitVerdict(host.detector, own: own, records: node.records, now: self.now) }
        self.hosts[machine] = host
        guard own != nil, host.verdict.suspension != node.suspension else { return }
        self.feed(host.verdict.suspension == .removed ? .removedElsewhere : .suspend(host.verdict.suspension), to: machine)
    }

    private mutating func useEtcd(from machine: Int) {
        guard self.etcd != nil else { return }
        // Taking the lease, a write and its confirmation each need a turn.
        for _ in 0..<4 {
            guard let host = self.hosts[machine], host.node != nil else { return }
            var view = host.etcdView ?? EtcdView()
            if self.reachesEtcd(machine) {
                let clock = self.clock(of: machine)
                view =
                    self.etcd?.pursue(host.goal ?? EtcdGoal(), of: host.voter.name, on: machine, now: self.now, clock: clock)
                    ?? view
            } else {
                view.problem = "etcd is unavailable"
            }
            guard view != host.etcdView else { return }
            self.hosts[machine]?.etcdView = view
            self.feed(.etcd(view), to: machine)
        }
    }

    private mutating func feed(_ event: ClusterEvent, to machine: Int) { self.feed([(event, machine)]) }

    private mutating func feed(_ events: [(ClusterEvent, Int)]) {
        var queue = events[...]
        var moved: [Int] = []
        while let (event, machine) = queue.popFirst() {
            guard let name = self.hosts[machine]?.voter.name else { continue }
            for action in self.hosts[machine]?.node?.on(event, now: self.now, rng: &self.rng) ?? [] {
                switch action {
                case .store(let state, let ticket):
                    let old = self.hosts[machine]?.disk
                    if old?.cluster != state.cluster || old?.state.records?.timeline != state.state.records?.timeline {
                        moved.append(machine)
                    }
                    self.hosts[machine]?.disk = state
                    queue.append((.stored(ticket: ticket), machine))
                case .send(let message, let peer):
                    if case .engine(.copy) = message { self.copies += 1 }
                    guard let target = self.hosts[machine]?.links[peer], !self.loses(message, machine, target) else { break }
                    queue.append((.received(message, from: name), target))
                case .caughtUp: self.catchUps += 1
                case .answered(let id, let outcome): self.answers[id] = outcome
                case .etcd(let goal): self.hosts[machine]?.goal = goal
                default: break
                }
            }
        }
        // As in `ControlLinks.follow`.
        for machine in moved {
            for peer in self.hosts[machine]?.links.values.sorted() ?? []
            where self.hosts[peer]?.timeline != self.hosts[machine]?.timeline {
                self.unlink(machine, peer)
            }
        }
    }
}
