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
        /// Nil while the server is stopped.
        var node: ClusterNode?
        var detector = SplitDetector()
        var verdict = SplitVerdict()
        /// The machine at the other end of each control link.
        var links: [ServerName: Int] = [:]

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
            return view
        }

        var report: TimelineReport? {
            TimelineReport(of: self.voter, installation: self.installation, in: self.view)?.addingTokens(of: self.view.records)
        }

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
    /// These machines reach only each other.
    var cutOff: Set<Int> = []
    var rng: SeededGenerator
    private var now = Instant(nanoseconds: 0)
    private var answers: [UInt64: RequestOutcome] = [:]
    private var lastRequest: UInt64 = 0

    init(seed: UInt64) { self.rng = SeededGenerator(seed: seed) }

    var time: Timestamp { Timestamp(milliseconds: 1_800_000_000_000 + Int64(self.now.nanoseconds / 1_000_000)) }
    var running: [Int] { self.hosts.keys.sorted().filter { self.hosts[$0]?.node != nil } }

    func neighbours(of machine: Int) -> [Int] {
        self.running.filter { $0 != machine && self.cutOff.contains($0) == self.cutOff.contains(machine) }
    }

    mutating func start(_ machine: Int) {
        guard var host = self.hosts[machine], host.node == nil else { return }
        let address = PeerAddress(host: "m\(machine)", port: 1)
        var configuration = ClusterConfiguration(
            name: host.voter.name, id: host.voter.id, instance: .random(using: &self.rng), addresses: [address], peers: [address],
            ports: [])
        configuration.mayBootstrapAlone = host.isFounder
        host.node = ClusterNode(configuration: configuration, stored: host.disk, now: self.now, rng: &self.rng)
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

    mutating func run(seconds: Int) {
        for _ in 0..<seconds {
            for machine in self.running { self.dial(from: machine) }
            for machine in self.running { self.judge(machine) }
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
        for peer in neighbours {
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

    private mutating func judge(_ machine: Int) {
        guard var host = self.hosts[machine], let node = host.node, let own = host.report else { return }
        if node.isRemoved {
            self.feed(.leave, to: machine)
            return self.stop(machine)
        }
        for other in self.neighbours(of: machine).compactMap({ self.hosts[$0] }) where other.timeline != host.timeline {
            guard let report = other.report else { continue }
            let rival = Rival(name: report.name, installation: report.installation, host: "host", report: report)
            host.detector.meet(rival, survivors: host.party.timeline.survivors, now: self.now)
        }
        host.verdict = SplitVerdict(host.detector, own: own, records: node.records, now: self.now)
        self.hosts[machine] = host
        if host.verdict.suspension != node.suspension { self.feed(.suspend(host.verdict.suspension), to: machine) }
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
                    if let target = self.hosts[machine]?.links[peer] { queue.append((.received(message, from: name), target)) }
                case .answered(let id, let outcome): self.answers[id] = outcome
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
