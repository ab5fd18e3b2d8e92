import Support
import TunnelWire

/// Chooses the apiserver for a worker's new connections, and those of its connections that are to be reset. Sans-IO.
struct ApiserverChoice: Sendable {
    /// Where packets reach an apiserver, in either family.
    struct Place: Hashable, Sendable {
        let node: NodeAddress
        let port: UInt16
    }

    enum Target: Hashable, Sendable {
        case apiserver(Place)
        /// A server relays each connection as a stream, which ends with that server.
        case relay
    }

    /// One whose link answers, or that is in a live upgrade.
    struct Server: Sendable {
        /// The addresses of its machine.
        let own: [NodeAddress]
        let report: ApiserverMonitor.Report
    }

    /// What the driver has to do.
    struct Steps: Sendable {
        var checks: [Place] = []
        var resets: [TCPSegment] = []
    }

    /// A server needs a few seconds to notice that its apiserver has died, and a connection that is relayed meanwhile stays so.
    private static let relayDelay: Duration = .seconds(10)
    private static let placeLimit: Int = 64

    var monitors: [Place: ApiserverMonitor] = [:]
    /// For the addresses that are no controller's. Nil before the first review.
    private(set) var target: Target?
    /// Whether `target` is known to work. Only then is a connection to another apiserver given up.
    private var isTargetSound: Bool = false
    private var havePacketsWorked: Bool
    private var contradictedSince: Instant?
    private var servers: [Server] = []
    /// The addresses of each controller, also while its link is down.
    private var machines: [[NodeAddress]] = []
    /// Spreads a fleet's workers over the apiservers.
    private let seed: UInt64

    /// - Parameter earlier: the target of the previous process.
    init(seed: UInt64, earlier: Target? = nil) {
        self.seed = seed
        self.target = earlier
        self.havePacketsWorked = earlier != nil && earlier != .relay
    }

    /// A former endpoint is still watched while its machine is a Node: it has connections, or is only restarting.
    mutating func set(endpoints: Set<Place>, nodes: Set<NodeAddress>, machines: [[NodeAddress]] = []) {
        let announced = Set(machines.joined())
        self.machines = machines + self.machines.filter { announced.isDisjoint(with: $0) && !nodes.isDisjoint(with: $0) }
        self.monitors = self.monitors.filter { nodes.contains($0.key.node) }
        for place in endpoints where self.monitors[place] == nil && self.monitors.count < Self.placeLimit {
            self.monitors[place] = ApiserverMonitor()
        }
        for place in self.monitors.keys { self.monitors[place]?.isEndpoint = endpoints.contains(place) }
    }

    mutating func review(_ servers: [Server], _ conditions: ApiserverMonitor.Conditions, now: Instant) -> Steps {
        self.servers = servers
        let places: [Place] = Array(self.monitors.keys)
        for place in places {
            self.monitors[place]?.hear(servers.first { $0.own.contains(place.node) }?.report, conditions, now: now)
        }
        if conditions.isOnline || self.target == nil { self.choose(now: now) } else { self.isTargetSound = false }
        let isWanted: Bool = !self.monitors.values.contains { $0.standing <= .draining }
        var steps = Steps()
        for place in places {
            let hasAlternative: Bool = self.hasAlternative(to: place)
            if self.monitors[place]?.takeCheck(isWanted: isWanted, conditions, now: now) ?? false { steps.checks.append(place) }
            steps.resets += self.monitors[place]?.takeResets(hasAlternative: hasAlternative, now: now) ?? []
        }
        return steps
    }

    /// Whether a connection that this apiserver fails would find another.
    func hasAlternative(to place: Place) -> Bool {
        guard self.isTargetSound else { return false }
        return self.target != .apiserver(place) || self.monitors.contains { $0.key != place && $0.value.standing.isUsable }
    }

    /// Whether a refusal by this apiserver makes new connections go elsewhere.
    func mayRedirect(from place: Place) -> Bool {
        self.hasAlternative(to: place) || (!self.havePacketsWorked && self.servers.contains { $0.report != .unhealthy })
    }

    /// A controller's address leads to its own apiserver unless that is known to fail, because the others' certificates may lack it.
    func target(forAddressOf node: NodeAddress?) -> Target? {
        guard let node, self.target != .relay else { return self.target }
        let own: [NodeAddress] = self.machines.first { $0.contains(node) } ?? [node]
        return self.best { own.contains($0.node) && $1.standing < .unhealthy }.map(Target.apiserver) ?? self.target
    }

    private mutating func choose(now: Instant) {
        if self.monitors.values.contains(where: { $0.calls.reception == .accepted }) { self.havePacketsWorked = true }
        // The relay works, so it is left only for what has been seen to work too.
        let needsProof: Bool = self.target == .relay
        if let place = self.best(where: { $1.standing.isUsable && (!needsProof || $1.calls.reception == .accepted) }) {
            self.target = .apiserver(place)
            self.isTargetSound = true
            self.contradictedSince = nil
            return
        }
        let isServed: Bool = self.servers.contains { $0.report != .unhealthy }
        let isUndecided: Bool = self.monitors.values.contains { $0.isEndpoint && $0.standing == .unknown }
        self.contradictedSince = isServed && !isUndecided ? self.contradictedSince ?? now : nil
        if let since = self.contradictedSince, !self.havePacketsWorked || now - since >= Self.relayDelay { self.target = .relay }
        if self.target == nil { self.target = self.best { _, _ in true }.map(Target.apiserver) ?? .relay }
        self.isTargetSound = isServed && self.target == .relay
    }

    /// Ties are broken by rendezvous hashing, so a worker returns to its apiserver when that does.
    private func best(where isWanted: (Place, ApiserverMonitor) -> Bool) -> Place? {
        func rank(_ entry: (key: Place, value: ApiserverMonitor)) -> (ApiserverMonitor.Standing, Int, UInt64) {
            let mixed: UInt64 =
                (self.seed << 32 | UInt64(entry.key.node.number)) &* 0x9E37_79B9_7F4A_7C15 &+ UInt64(entry.key.port)
            return (entry.value.standing, entry.value.isEndpoint ? 0 : 1, (mixed ^ mixed >> 29) &* 0xBF58_476D_1CE4_E5B9)
        }
        return self.monitors.filter { isWanted($0.key, $0.value) }.min { rank($0) < rank($1) }?.key
    }
}
