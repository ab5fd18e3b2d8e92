import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

func moment(_ milliseconds: Int) -> Instant { Instant(nanoseconds: Int64(milliseconds) * 1_000_000) }

/// `process` identifies the member's disk and process.
func memberIdentity(_ name: ServerName, process: UInt64 = 1) -> PeerIdentity {
    PeerIdentity(name: name, id: WireID(high: 1, low: process), instance: WireID(high: 2, low: process))
}

func memberUpdate(
    _ name: ServerName, _ status: MemberUpdate.Status = .alive, generation: UInt64 = 1, counter: UInt64 = 0, process: UInt64 = 1
) -> MemberUpdate {
    let who = memberIdentity(name, process: process)
    return MemberUpdate(
        name: name, incarnation: Incarnation(generation: generation, counter: counter), status: status,
        addresses: [PeerAddress(host: "\(name).example", port: 17_000)], id: who.id, instance: who.instance)
}

/// One membership driven by a script; times are milliseconds since its start.
struct MembershipScript {
    var membership: Membership
    var rng = SeededGenerator(seed: 7)
    /// Its actions since the last call of `take`.
    private var done: [MembershipAction] = []
    /// When its driver last read the clock.
    private(set) var now = 0

    init(_ name: ServerName = "a", process: UInt64 = 1, generation: UInt64 = 1) {
        let who = memberIdentity(name, process: process)
        self.membership = Membership(
            own: name, addresses: [PeerAddress(host: "\(name).example", port: 17_000)], id: who.id, instance: who.instance,
            incarnation: Incarnation(generation: generation), now: moment(0))
    }

    /// Starts with `others` linked and known.
    init(_ name: ServerName = "a", with others: [ServerName]) {
        self.init(name)
        for other in others {
            self.link(other)
            self.hear(.sync(members: [memberUpdate(other)], wantsAnswer: false), from: other)
        }
        _ = self.take()
    }

    /// Advances the clock, firing every timer on time.
    mutating func run(to end: Int) {
        while let deadline = self.membership.deadline, deadline <= moment(end) {
            self.done += self.membership.onTimer(now: deadline, rng: &self.rng)
        }
        self.now = end
    }

    /// Advances the clock without firing timers, as if the process were paused.
    mutating func sleep(to end: Int) { self.now = end }

    mutating func timer() { self.done += self.membership.onTimer(now: moment(self.now), rng: &self.rng) }

    mutating func link(_ name: ServerName, process: UInt64 = 1) {
        self.done += self.membership.linked(memberIdentity(name, process: process), now: moment(self.now), rng: &self.rng)
    }

    mutating func unlink(_ name: ServerName, _ ending: LinkEnding) {
        self.done += self.membership.unlinked(name, ending, now: moment(self.now), rng: &self.rng)
    }

    mutating func refuse(_ name: ServerName) {
        self.done += self.membership.dialRefused(name, now: moment(self.now), rng: &self.rng)
    }

    mutating func hear(_ message: MembershipMessage, from name: ServerName) {
        self.done += self.membership.received(message, from: name, now: moment(self.now), rng: &self.rng)
    }

    mutating func hear(_ update: MemberUpdate, from name: ServerName) { self.hear(.gossip(updates: [update]), from: name) }

    mutating func leave() { self.done += self.membership.leave(now: moment(self.now)) }

    mutating func restart(until end: Int) { self.done += self.membership.restarting(until: moment(end), now: moment(self.now)) }

    mutating func take() -> [MembershipAction] {
        defer { self.done = [] }
        return self.done
    }

    func state(_ name: ServerName) -> MemberView.State? { self.membership.state(of: name) }
}

extension [MembershipAction] {
    func sent(to name: ServerName) -> [MembershipMessage] {
        self.compactMap { action in
            guard case .send(let message, name) = action else { return nil }
            return message
        }
    }

    /// The last update about `member` that was sent to `name`.
    func told(_ name: ServerName, of member: ServerName) -> MemberUpdate? {
        self.sent(to: name).flatMap(\.updates).last { $0.name == member }
    }

    func pings(to name: ServerName) -> [UInt64] {
        self.sent(to: name).compactMap { message in
            guard case .ping(let sequence, _) = message else { return nil }
            return sequence
        }
    }

    /// The helpers that were asked to ping `member`, with the sequence numbers.
    func requests(about member: ServerName) -> [ServerName: UInt64] {
        var requests: [ServerName: UInt64] = [:]
        for case .send(.pingRequest(let sequence, member, _), to: let name) in self { requests[name] = sequence }
        return requests
    }

    /// Its answers to indirect probe requests, without the piggybacked updates.
    func answers(to name: ServerName) -> [MembershipMessage] {
        self.sent(to: name).compactMap { message in
            switch message {
            case .indirectAck(let sequence, let target, _): .indirectAck(sequence: sequence, target: target, updates: [])
            case .indirectNack(let sequence, let target, let hasLink, _):
                .indirectNack(sequence: sequence, target: target, hasLink: hasLink, updates: [])
            default: nil
            }
        }
    }

    var changes: [MemberView] {
        self.compactMap { action in
            guard case .changed(let view) = action else { return nil }
            return view
        }
    }
}
