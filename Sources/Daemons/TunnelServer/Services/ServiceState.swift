import Daemon
import Settings
import TunnelTransport

/// One service's target health and round-robin position. Pure.
struct ServiceState: Sendable {
    struct Target: Sendable {
        let address: TargetAddress
        let portProtocol: PortProtocol
        let dialled: DialTarget
        fileprivate var tracker: HealthTracker
        /// Whether the last check took longer than `slowAfter`, or the running one already has.
        fileprivate var isSlow = false
        /// Whether a stream's dial has failed since the last success.
        fileprivate var hasFailedCaller: Bool = false

        /// Enough checks or dials in a row have failed.
        var hasFailed: Bool { !self.tracker.isHealthy }
        var isHealthy: Bool { !self.hasFailed && !self.isSlow }
        /// Why it is not healthy.
        var reason: String? { self.hasFailed ? self.tracker.reason : self.isSlow ? "its health check is slow to answer" : nil }
    }

    let settings: ServiceSettings
    private(set) var targets: [Target]
    private var turn = 0

    init(_ settings: ServiceSettings) {
        self.settings = settings
        self.targets = settings.targets.map { Self.target($0, of: settings) }
    }

    private static func target(_ address: TargetAddress, of settings: ServiceSettings) -> Target {
        Target(
            address: address, portProtocol: settings.portProtocol,
            dialled: DialTarget(address, proxyProtocol: settings.proxyProtocol, idleTimeout: settings.idleTimeout),
            tracker: HealthTracker(unhealthyAfter: settings.health.unhealthyAfter))
    }

    /// Replaces the configured targets.
    mutating func redirect(to address: TargetAddress) { self.targets = [Self.target(address, of: self.settings)] }

    var isHealthy: Bool { self.targets.contains(where: \.isHealthy) }

    /// The targets to try for one stream: the healthy ones, round-robin. If there are none, all others, slow before failed, so
    /// that a faulty health check cannot cause an outage.
    mutating func nextTargets() -> [Target] {
        let healthy = self.targets.filter(\.isHealthy)
        guard !healthy.isEmpty else { return self.targets.filter { !$0.hasFailed } + self.targets.filter(\.hasFailed) }
        self.turn = (self.turn + 1) % healthy.count
        return self.turn == 0 ? healthy : Array(healthy[self.turn...] + healthy[..<self.turn])
    }

    /// The targets to check when the interval is over.
    var targetsToCheck: [TargetAddress] {
        switch self.settings.health.kind {
        case .tcp, .http, .https: self.targets.map(\.address)
        // No stream goes to a failed target while another is healthy, so only a check can see it recover.
        case .passive: self.targets.filter { $0.hasFailed || self.settings.isCheckedHalfOpen($0.address) }.map(\.address)
        case .off: []
        }
    }

    /// The Unix sockets that count as healthy only because no stream has tried them.
    var uncheckedSockets: [String] {
        guard self.settings.health.kind == .passive else { return [] }
        return self.targets.compactMap { if case .unix(let path) = $0.address, !$0.hasFailed { path } else { nil } }
    }

    enum Observation {
        /// A check has ended; `failure` is nil for a success.
        case check(failure: String?, wasSlow: Bool)
        /// A check is still waiting after `slowAfter`.
        case checkIsSlow
        case dial(failure: String?)
        /// The target's Unix socket does not exist. One such observation is conclusive.
        case missing
    }

    /// Returns the target if it has become healthy or unhealthy.
    mutating func record(_ observation: Observation, of address: TargetAddress) -> Target? {
        guard let index = self.targets.firstIndex(where: { $0.address == address }) else { return nil }
        let wasHealthy = self.targets[index].isHealthy
        switch observation {
        case .check(let failure, let wasSlow):
            _ = self.targets[index].tracker.record(failure: failure)
            self.targets[index].isSlow = wasSlow
            if failure == nil { self.targets[index].hasFailedCaller = false }
        case .checkIsSlow: self.targets[index].isSlow = true
        case .dial(let failure) where self.settings.health.kind == .passive:
            _ = self.targets[index].tracker.record(failure: failure)
            self.targets[index].hasFailedCaller = failure != nil
        case .dial: break
        case .missing: self.targets[index].tracker.fail("the socket does not exist")
        }
        return self.targets[index].isHealthy == wasHealthy ? nil : self.targets[index]
    }

    /// Whether a connection to this target is reset once it has gone unanswered for `resetAfter`.
    /// - Parameter address: nil if it is not known, as for a connection that was taken over from another process.
    func isAbandoned(_ address: TargetAddress?, isHealthyElsewhere: Bool) -> Bool {
        self.settings.health.resetAfter > .zero && (self.isHealthy || isHealthyElsewhere)
            && self.targets.allSatisfy { self.isLost($0) || (address != nil && $0.address != address) }
    }

    /// A check that nobody has asked for ends no connection: a program that is stopping closes its listener first.
    private func isLost(_ target: Target) -> Bool {
        target.hasFailed && (target.hasFailedCaller || !self.settings.isCheckedHalfOpen(target.address))
    }
}
