import Support
import TunnelPackets
import TunnelSession
import TunnelTransport
import TunnelWire

/// The direct links with one other worker, and the driver of their `PathChooser`. Bound to the event loop.
final class PairLinks {
    /// A link that neither end has used for this long is closed, unless it is the best one.
    private static let spareTime: Duration = .seconds(60)
    /// What has been measured is forgotten after this long without traffic.
    private static let memory: Duration = .seconds(600)

    /// Fewer bytes per second than this would be shown as 0 Mbit/s.
    private static let stalledRate: Double = 12_500

    /// The oldest comes first.
    private(set) var sessions: [DirectSession] = []
    /// Whether one of them has become usable.
    var hasBeenUp: Bool = false
    private var chooser = PathChooser()
    private var meter = PathMeter()
    /// Received through the servers.
    private var relayedBytes: Int = 0
    private var lastTraffic: Instant = .now
    private var reported: PathChooser.Path?
    private let address: NodeAddress
    private let workerSwitch: WorkerSwitch

    init(with address: NodeAddress, workerSwitch: WorkerSwitch) {
        self.address = address
        self.workerSwitch = workerSwitch
    }

    var sentBytes: Int { self.meter.sent }
    var isInTrial: Bool { self.chooser.isInTrial }
    /// Whether it needs ticks although the pods have paused.
    var isMeasuring: Bool { self.isInTrial || (self.session(for: self.chooser.current) != nil && self.isBacklogged) }
    /// A silent link does not count, because its packets take another.
    private var isBacklogged: Bool {
        guard let link = self.link(of: self.chooser.current) else { return false }
        return link.hasPacketBacklog && link.isReadyForPackets
    }
    var usable: [DirectSession] { self.sessions.filter { $0.link != nil } }
    /// In the order of `usable`.
    private var links: [PathChooser.Link] { self.sessions.compactMap(\.link) }

    /// The heartbeat interval, if one of the two workers has a longer one than the default.
    var slowPace: Duration? {
        self.sessions.map(\.driver.heartbeatInterval).max().flatMap { $0 > SessionConfiguration().heartbeatInterval ? $0 : nil }
    }

    func add(_ session: DirectSession) {
        self.sessions.append(session)
        session.onRoundTrip = { [weak self, weak session] roundTrip in
            guard let self, let addresses = session?.addresses else { return }
            self.chooser.observe(roundTrip: roundTrip, of: .link(addresses))
            self.route()
        }
    }

    func remove(_ session: DirectSession) {
        self.sessions.removeAll { $0 === session }
        self.linksChanged()
    }

    /// Call when a session has become usable, or its preference has changed.
    func linksChanged() {
        let links: [AddressPair] = self.usable.compactMap(\.addresses).withoutDuplicates()
        let preferred: [AddressPair] = self.usable.filter { !$0.preferredBy.isEmpty }.compactMap(\.addresses)
        self.chooser.setLinks(links, preferred: preferred.withoutDuplicates())
        self.route()
    }

    // MARK: The path in use

    private func session(for path: PathChooser.Path) -> DirectSession? {
        guard case .link(let addresses) = path else { return nil }
        return self.usable.last { $0.addresses == addresses }
    }

    var active: DirectSession? { self.chooser.activeLink(among: self.links).map { self.usable[$0] } }

    /// Tells the switch what the chooser has decided.
    func route() {
        self.workerSwitch.directLinks[self.address] =
            switch self.chooser.route(among: self.links) {
            case .link(let index): .chosen(self.usable[index].driver)
            case .servers(let index?): .fallback(self.usable[index].driver)
            case .servers(nil): nil
            }
    }

    func spares(now: Instant) -> [DirectSession] {
        let best: DirectSession? = self.chooser.linkToKeep(among: self.links).map { self.usable[$0] }
        return self.usable.filter { $0 !== best && now - $0.lastUsed >= Self.spareTime }
    }

    // MARK: Measuring

    func count(_ traffic: WorkerSwitch.Traffic, now: Instant) {
        if now - self.lastTraffic >= Self.memory {
            self.chooser = PathChooser()
            self.linksChanged()
        }
        self.lastTraffic = now
        let current: DirectSession? = self.session(for: self.chooser.current)
        let active: DirectSession? = self.active
        let isDiverted: Bool = traffic.hasFailedOver || active !== current || current?.link?.condition == .silent
        // A slow link would otherwise stay chosen, and unused, for as long as it is too slow for its loop test.
        if traffic.sentBytes > 0, let current, current.state == .repeatedLoopTest, current.driver.isReadyForPackets {
            self.meter.noteBacklog()
        }
        self.meter.count(sent: traffic.sentBytes, received: traffic.receivedBytes, isDiverted: isDiverted)
        self.relayedBytes += traffic.relayedBytes
        for session in self.sessions { session.noteUse(hasSent: session === active && traffic.sentBytes > 0, now: now) }
    }

    /// Call regularly while there is traffic or a trial.
    func tick(now: Instant) {
        defer { self.route() }
        guard !self.usable.isEmpty else { return }
        if self.isBacklogged { self.meter.noteBacklog() }
        for (path, probe) in self.meter.probes(for: self.chooser, pace: self.slowPace, now: now) {
            self.send(probe, by: self.link(of: path))
        }
        self.meter.timePassed(now: now, into: &self.chooser)
    }

    /// - Parameter session: nil if it has come through a server.
    func receive(_ signal: PairSignal, on session: DirectSession?, now: Instant) {
        switch signal {
        case .probe(let serial):
            let echo: PairSignal = PathMeter.echo(to: serial, bytes: session?.receivedBytes ?? self.relayedBytes, now: now)
            self.send(echo, by: session?.driver ?? self.link(of: .servers))
        case .echo(let serial, let bytes, let clock):
            let before: PathChooser.Path = self.chooser.current
            self.meter.receive(serial: serial, bytes: bytes, clock: clock, now: now, into: &self.chooser)
            if self.chooser.current != before { self.tick(now: now) }
        case .preferred:
            session?.preferredBy.insert(.otherWorker)
            self.linksChanged()
        case .offer, .answer, .start, .unreachable: break
        }
    }

    func send(_ signal: PairSignal, by link: SessionDriver?) { self.workerSwitch.send(signal, to: self.address, by: link) }

    private func link(of path: PathChooser.Path) -> SessionDriver? {
        path == .servers ? self.workerSwitch.carrier(to: self.address) : self.session(for: path)?.driver
    }

    // MARK: Status

    func takeWhetherChoiceChanged() -> Bool {
        let previous: PathChooser.Path? = self.reported
        self.reported = self.chooser.chosen
        return previous != nil && previous != self.chooser.chosen
    }

    /// The other worker's address on the chosen link; nil if the servers are chosen.
    var chosenAddress: String? { self.session(for: self.chooser.chosen)?.addresses?.remote.description }

    /// No comparison has replaced the path that came first.
    var isFirstChoice: Bool { if case .first = self.chooser.reason { true } else { false } }

    /// The reason for the choice, in the operator's words.
    var choice: String {
        func text(_ rate: Double) -> String {
            // The other worker can claim any rate.
            let megabits: Double = min(rate, 1e15) / 125_000
            guard megabits < 10 else { return "\(Int(megabits)) Mbit/s" }
            return "\((megabits * 10).rounded() / 10) Mbit/s"
        }
        let isRelayed: Bool = self.chooser.chosen == .servers
        return switch self.chooser.reason {
        case .preferred: "it is in prefer_networks"
        case .faster(let rate, _) where rate < Self.stalledRate:
            isRelayed ? "the direct link is slower: it has stalled" : "another path has stalled"
        case .faster(let rate, let other) where isRelayed: "the direct link is slower: \(text(other)) against \(text(rate))"
        case .faster(let rate, let other): "it is faster: \(text(rate)) against \(text(other))"
        case .shorterRoundTrip: isRelayed ? "the direct link has a much longer round trip" : "it has the shortest round trip"
        case .first: isRelayed ? "the direct link was slower when it was last tried" : "it was the first address to answer"
        }
    }
}
