import Addresses
import Settings
import Support
import Testing
import TunnelSession
import TunnelWire

@testable import TunnelClient

/// `10.0.0.N:17000`.
func literal(_ number: Int) throws -> HostPort { try #require(HostPort("10.0.0.\(number):17000")) }

/// A plan with its clock and random generator, so that a test reads like a script.
struct PlanScript {
    var plan: LinkPlan
    var rng: SeededGenerator
    var now = Instant(nanoseconds: 1_000_000_000)

    init(links: Int = 2, _ entries: [HostPort], seed: UInt64 = 1) {
        self.plan = LinkPlan(links: links)
        self.rng = SeededGenerator(seed: seed)
        self.plan.setEntries(entries, now: self.now, using: &self.rng)
    }

    /// The steps that are due now.
    mutating func steps() -> [LinkPlan.Step] {
        var steps: [LinkPlan.Step] = []
        while steps.count < 1_000, let step = self.plan.next(now: self.now, using: &self.rng) { steps.append(step) }
        #expect(steps.count < 1_000, "the plan spins")
        if let timer = self.plan.nextTimer { #expect(timer > self.now) }
        return steps
    }

    /// The endpoints to dial now; no other step may be due.
    mutating func dials() -> [Endpoint] {
        self.steps().compactMap { step in
            if case .dial(let endpoint) = step { return endpoint }
            Issue.record("\(step) instead of a dial")
            return nil
        }
    }

    /// The endpoints to dial now, which must number `count`.
    mutating func dials(_ count: Int) throws -> [Endpoint] {
        let dialled = self.dials()
        try #require(dialled.count == count)
        return dialled
    }

    /// The first endpoint to dial now.
    mutating func firstDial() throws -> Endpoint {
        let dialled = self.dials()
        return try #require(dialled.first)
    }

    /// Advances the clock as the driver would. Returns the dials with their times.
    mutating func pass(_ span: Duration) -> [(endpoint: Endpoint, at: Instant)] {
        let end = self.now + span
        var dialled = self.dials().map { ($0, self.now) }
        while let timer = self.plan.nextTimer, timer <= end {
            self.now = timer
            dialled += self.dials().map { ($0, self.now) }
        }
        self.now = end
        return dialled + self.dials().map { ($0, self.now) }
    }

    mutating func meet(_ server: Int, at endpoint: Endpoint) -> LinkPlan.Verdict {
        self.plan.verdict(on: Self.id(server), at: endpoint, now: self.now)
    }

    mutating func begin(_ endpoint: Endpoint, server: Int) {
        self.plan.sessionBegan(endpoint, server: Self.id(server), name: "server-\(server)", now: self.now, using: &self.rng)
    }

    mutating func fail(_ endpoint: Endpoint, _ failure: LinkPlan.DialFailure = .unreachable) {
        self.plan.dialFailed(endpoint, failure, now: self.now, using: &self.rng)
    }

    mutating func lose(_ endpoint: Endpoint) { self.plan.linkLost(endpoint, now: self.now, using: &self.rng) }

    mutating func hurry() { self.plan.hurry(now: self.now, using: &self.rng) }

    @discardableResult
    mutating func end(_ endpoint: Endpoint, _ kind: LinkPlan.SessionEndKind = .other) -> Duration? {
        self.plan.sessionEnded(endpoint, kind, now: self.now, using: &self.rng)
    }

    mutating func review(
        _ endpoint: Endpoint, usable: Bool = true, lacking: Bool = false, idle: Bool = true, active: Bool = false,
        roundTrip: Duration? = nil
    ) {
        self.plan.review(
            endpoint, isUsable: usable, isDegraded: lacking, isIdle: idle, isActive: active, roundTrip: roundTrip,
            now: self.now, using: &self.rng)
    }

    mutating func resolved(_ entry: HostPort, _ addresses: [String]) {
        self.plan.resolved(entry, addresses, now: self.now, using: &self.rng)
    }

    /// Dials the first endpoints and connects each to its own server, numbered like its address.
    mutating func connectAll() throws -> [Endpoint] {
        let dialled = try self.dials(min(self.plan.links, self.plan.endpoints.count))
        for endpoint in dialled { self.begin(endpoint, server: Self.server(of: endpoint)) }
        return dialled
    }

    static func server(of endpoint: Endpoint) -> Int {
        Int(endpoint.target.host.description.split(separator: ".").last ?? "") ?? 0
    }

    static func id(_ server: Int) -> WireID { WireID(high: 7, low: UInt64(server)) }
}
