import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Opens, uses and closes the second connection of a session, which carries the packets of small flows. Bound to the event loop.
///
/// That connection has a session of its own, which is never resumed and lasts no longer than the main link. Everything else sees
/// only the main session, so both count as one client.
final class Lane {
    private struct Connection {
        let driver: SessionDriver
        var selector: LaneSelector
        var settledAt: Instant
    }

    /// How often the selector forgets flows, and both connections are sent the PING that allows it.
    private static let settleInterval: Duration = .seconds(1)
    private static let expiryInterval: Duration = .milliseconds(100)
    /// A lane that has missed four of its PINGs, and two retransmissions, is unlikely to deliver what a flow is waiting for.
    private static let longestSilence: Duration = .seconds(1)

    /// In bytes. More than an ACK in any overlay.
    private static let bulkPacket: Int = 1_024

    private weak var main: SessionDriver?
    private let environment: TransportEnvironment
    private let metrics: PacketMetrics = .shared
    private var connection: Connection?
    private var plan: LanePlan
    /// Kept across the lane's connections, because an edge of a move can arrive on the main link before the lane's WELCOME.
    private var resequencer = Resequencer()
    private var chargedBytes: Int = 0
    private var moves: UInt64 = 0
    private var hasBulk: Bool = false
    private let timer = TimerQueue.Timer()

    init(of main: SessionDriver) {
        self.main = main
        self.environment = main.environment
        self.plan = LanePlan(bytes: main.linkBytes, now: main.environment.now)
    }

    // MARK: Opening and closing

    /// Returns the session for a new connection, which replaces any other.
    func begin(beside main: SessionDriver) -> SessionDriver {
        self.close("a new lane has replaced it")
        let now: Instant = self.environment.now
        let driver = SessionDriver(
            Session(side: main.session.side, configuration: main.session.laneConfiguration, now: now),
            environment: self.environment, carrier: .lane)
        driver.delegate = self
        driver.lane = self
        let selector = LaneSelector(bandwidth: main.session.configuration.bandwidth, now: now)
        self.connection = Connection(driver: driver, selector: selector, settledAt: now)
        self.plan.opened(now: now)
        self.metrics.lanes.increment()
        return driver
    }

    func close(_ reason: String) {
        self.connection?.driver.end(.closedHere(.shutdown, reason))
        self.resequence { $0.expire(now: .distantFuture, into: &$1) }
    }

    private func dialIfBusy(_ main: SessionDriver) {
        let now: Instant = .now
        guard self.plan.isDue(bytes: main.linkBytes, now: now), let dial = main.dialLane, let link = main.link,
            self.plan.observe(bytes: main.linkBytes, roundTrip: main.session.shortestRoundTrip(), now: now)
        else { return }
        dial { [weak main, weak link] dialed in
            guard let dialed, let main, let link, link === main.link else {
                dialed?.discard(Close(.shutdown, "the lane is no longer needed"))
                return self.plan.closed(now: self.environment.now)
            }
            let driver: SessionDriver = self.begin(beside: main)
            do throws(WireError) { try driver.attach(dialed) } catch {
                dialed.discard(Close(.protocolViolation, error.description))
                driver.end(.violation(error))
            }
        }
    }

    // MARK: Sending

    func send(_ packets: ArraySlice<Packet>, from main: SessionDriver, isLast: Bool) {
        self.dialIfBusy(main)
        guard let lane = self.connection?.driver else {
            main.sendOnLink(packets, isLast: isLast)
            return
        }
        let now: Instant = self.environment.now
        let isUsable: Bool = lane.session.isResponsive(now: now)
        self.settleIfDue(main, lane, now: now)
        var run: (driver: SessionDriver, start: Int) = (main, packets.startIndex)
        for (index, packet) in zip(packets.indices, packets) {
            // A failed write can end the connection meanwhile.
            let choice: LaneSelector.Choice? = self.connection?.selector.choose(for: packet, isLaneUsable: isUsable, now: now)
            let (chosen, other): (SessionDriver, SessionDriver) = choice?.carrier == .lane ? (lane, main) : (main, lane)
            let isMove: Bool = choice?.isMove ?? false
            if chosen !== run.driver || isMove {
                if run.start < index { run.driver.sendOnLink(packets[run.start..<index], isLast: false) }
                run = (chosen, index)
            }
            if isMove { self.move(packet.flow, from: other, to: chosen, now: now) }
            if chosen === lane { self.count(packet, for: main, now: now) }
            if chosen === main, packet.payload.readableBytes >= Self.bulkPacket { self.hasBulk = true }
        }
        run.driver.sendOnLink(packets[run.start...], isLast: isLast)
    }

    /// Whether the main link has been given a transfer's packets since the last call.
    ///
    /// A pod's connection holds its own data back, so it can fill a router's queue although the link never has a backlog. The
    /// lane shares that queue, so the link has to be paced all the same.
    func takeWhetherBulkWasSent() -> Bool {
        defer { self.hasBulk = false }
        return self.hasBulk
    }

    private func move(_ flow: UInt32, from old: SessionDriver, to new: SessionDriver, now: Instant) {
        self.moves += 1
        self.metrics.laneMoves.increment()
        old.session.send(FlowMove(.end, flow: flow, serial: self.moves), now: now)
        old.planPump()
        new.session.send(FlowMove(.begin, flow: flow, serial: self.moves), now: now)
    }

    private func count(_ packet: Packet, for main: SessionDriver, now: Instant) {
        self.plan.used(now: now)
        self.metrics.lanePackets.increment()
        main.session.sentOnLane(packet, now: now)
        // The main link's answers decide whether packets fail over to another server.
        main.probeIfQuiet()
    }

    private func settleIfDue(_ main: SessionDriver, _ lane: SessionDriver, now: Instant) {
        guard let settledAt = self.connection?.settledAt, now - settledAt >= Self.settleInterval else { return }
        self.connection?.settledAt = now
        self.connection?.selector.settle(main: main.session.packetsSettled(), lane: lane.session.packetsSettled())
        main.probe()
        lane.probe()
    }

    // MARK: Receiving

    func received(_ packets: [Packet], on carrier: PacketCarrier) {
        guard let main else { return }
        var admitted: [Packet] = packets
        if carrier == .lane {
            let now: Instant = self.environment.now
            self.plan.used(now: now)
            admitted = packets.filter { main.session.admitsFromLane($0, now: now) }
            if admitted.count < packets.count { self.metrics.dropped(.rateLimit, packets.count - admitted.count) }
        }
        if self.resequencer.isEmpty {
            main.onPackets?(admitted)
        } else {
            self.resequence { for packet in admitted { $0.receive(packet, on: carrier, into: &$1) } }
        }
        self.dialIfBusy(main)
    }

    func received(_ move: FlowMove, on carrier: PacketCarrier) {
        let now: Instant = self.environment.now
        self.resequence { $0.receive(move, on: carrier, now: now, into: &$1) }
    }

    /// If the main link is silent too, the whole line has paused, and both will go on.
    private var isCut: Bool {
        guard let main, let lane = self.connection?.driver else { return false }
        return lane.silence >= Self.longestSilence && main.silence < Self.longestSilence
    }

    /// Delivers the packets that `step` releases.
    private func resequence(_ step: (inout Resequencer, inout [Packet]) -> Void) {
        var ready: [Packet] = []
        step(&self.resequencer, &ready)
        let footprint: Int = self.resequencer.footprint
        self.environment.budget.adjust(by: footprint - self.chargedBytes)
        self.chargedBytes = footprint
        if !self.resequencer.isEmpty, self.timer.deadline == nil {
            self.environment.timers.set(self.timer, at: self.environment.now + Self.expiryInterval) {
                let due: Instant = self.isCut ? .distantFuture : self.environment.now
                self.resequence { $0.expire(now: due, into: &$1) }
            }
        }
        if !ready.isEmpty, let main, !main.isEnded { main.onPackets?(ready) }
    }
}

extension Lane: SessionDelegate {
    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        session.end(.violation(WireError(.unexpected, "OPEN on a lane")))
    }

    func session(_ session: SessionDriver, received message: ControlMessage) {}

    func session(_ session: SessionDriver, heartbeat: HeartbeatReport) {
        if self.plan.isIdle(now: self.environment.now) { self.close("the lane is idle") }
    }

    func session(_ session: SessionDriver, lostLink cause: LinkLoss) { session.end(.closedHere(.shutdown, "\(cause)")) }

    func session(_ session: SessionDriver, ended end: SessionEnd) {
        self.connection = nil
        self.plan.closed(now: self.environment.now)
        self.metrics.lanes.decrement()
        self.resequence { $0.expire(now: .distantFuture, into: &$1) }
    }
}
