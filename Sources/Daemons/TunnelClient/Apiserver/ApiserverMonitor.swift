import Support
import TunnelPackets
import TunnelWire

/// What a worker knows of one apiserver. Sans-IO.
///
/// While the server on that machine is linked, its word counts. Otherwise the worker checks for itself, through the tunnel: another
/// server may well reach that apiserver and still be unable to pass a worker's packets on, as in a cloud that checks sources.
struct ApiserverMonitor: Sendable {
    /// What the server on its machine says.
    enum Report: Sendable {
        case healthy, draining, unhealthy
    }

    /// The best comes first.
    enum Standing: Comparable, Sendable {
        case vouchedFor, draining
        /// It has passed the worker's own check.
        case checked
        case unknown
        /// It may still serve its open connections.
        case unhealthy
        /// No server speaks for it, and no packet comes from it.
        case unreachable

        var isUsable: Bool { self <= .checked }
    }

    enum CheckResult: Sendable {
        case ready, unready, unconnected
    }

    /// What the worker's links allow.
    struct Conditions: Sendable {
        /// Whether any link answers. If none does, silence says nothing about an apiserver.
        var isOnline: Bool
        /// How long a packet and its answer may take.
        var pace: Duration = .milliseconds(500)
    }

    /// A link that misses one answer is no reason to check.
    private static let grace: Duration = .milliseconds(400)
    private static let checkInterval: Duration = .seconds(2)
    /// The last of them leaves after the second that a kernel may take to switch to its fallback route.
    private static let silentCheckLimit: Int = 3
    /// By then a caller has repeated its SYN, which the map has sent elsewhere if it may.
    private static let openingLimit: Duration = .seconds(3)
    /// How long an unhealthy apiserver may leave a request unanswered; the default of `reset_after` for a stream.
    private static let answerLimit: Duration = .seconds(10)

    /// False once Kubernetes no longer lists it.
    var isEndpoint: Bool = true
    private(set) var calls = CallTable()
    private var report: Report?
    private var lastReported: Instant = .distantPast
    private var unhealthySince: Instant?
    private var isSilent: Bool = false
    private var isReady: Bool?
    /// The checks that have begun since its last packet.
    private var silentChecks: Int = 0
    private var lastCheck: Instant = .distantPast
    private var lastJudgedCheck: Instant = .distantPast

    var standing: Standing {
        let isRefusing: Bool = self.calls.reception == .refused
        switch self.report {
        case .healthy? where !self.isSilent && !isRefusing: return .vouchedFor
        case .draining? where !self.isSilent && !isRefusing: return .draining
        case _?: return .unhealthy
        case nil where self.isSilent: return .unreachable
        case nil: return isRefusing || self.isReady == false ? .unhealthy : self.isReady == true ? .checked : .unknown
        }
    }

    // MARK: Packets

    mutating func noteSent(_ segment: TCPSegment, now: Instant) { self.calls.noteSent(segment, now: now) }

    /// See `CallTable.noteReceived`.
    mutating func noteReceived(_ segment: TCPSegment, hidesRefusal: Bool) -> Bool {
        self.isSilent = false
        self.silentChecks = 0
        return self.calls.noteReceived(segment, hidesRefusal: hidesRefusal)
    }

    // MARK: Reports and checks

    /// - Parameter report: nil while its server's link does not answer.
    mutating func hear(_ report: Report?, _ conditions: Conditions, now: Instant) {
        guard let report else {
            if !conditions.isOnline { self.lastReported = now }
            guard now >= self.lastReported + Self.grace, let last = self.report.take() else { return }
            // Losing its server does not heal it.
            if last == .unhealthy { self.isReady = false }
            self.lastCheck = .distantPast
            return
        }
        // What was seen before it came back says nothing now.
        if report != .unhealthy, self.report ?? .unhealthy == .unhealthy, self.standing >= .unhealthy {
            self.calls.reception = nil
            self.isSilent = false
            self.lastCheck = .distantPast
        }
        self.report = report
        self.lastReported = now
    }

    /// Returns whether a check is to begin now.
    /// - Parameter isWanted: no server vouches for any apiserver.
    mutating func takeCheck(isWanted: Bool, _ conditions: Conditions, now: Instant) -> Bool {
        let isStalling: Bool = !self.isSilent && self.calls.hasOpening(since: now + (.zero - conditions.pace))
        let isInDoubt: Bool =
            switch self.report {
            case .healthy?, .draining?: self.calls.reception != .accepted || self.isSilent || isStalling
            case .unhealthy?: false
            case nil: self.calls.hasOpenCalls || isStalling || self.standing >= .unhealthy || (self.isEndpoint && isWanted)
            }
        if !isInDoubt || self.report != nil { self.isReady = nil }
        guard isInDoubt, conditions.isOnline else {
            self.silentChecks = 0
            return false
        }
        let isHurried: Bool = self.silentChecks > 0 && !self.isSilent
        guard now >= self.lastCheck + (isHurried ? conditions.pace : Self.checkInterval) else { return false }
        if self.silentChecks >= Self.silentCheckLimit { self.isSilent = true }
        self.silentChecks += 1
        self.lastCheck = now
        return true
    }

    /// Checks overlap, and a late result is ignored.
    mutating func note(_ result: CheckResult, ofCheckAt start: Instant) {
        guard start > self.lastJudgedCheck else { return }
        self.lastJudgedCheck = start
        self.isReady = result == .ready
        if result == .unconnected, start == self.lastCheck || self.silentChecks == 0 { self.calls.reception = .refused }
    }

    // MARK: Resets

    /// Returns the segments to answer with a reset. Kubernetes' clients redial at once after that, but take 45 s to notice silence.
    /// - Parameter hasAlternative: new connections go elsewhere.
    mutating func takeResets(hasAlternative: Bool, now: Instant) -> [TCPSegment] {
        self.calls.forgetIdleCalls(now: now)
        guard hasAlternative, self.standing >= .unhealthy else {
            self.unhealthySince = nil
            return []
        }
        let since: Instant = self.unhealthySince ?? now
        self.unhealthySince = since
        let overdue: Instant = now - since >= Self.answerLimit ? now + (.zero - Self.answerLimit) : .distantPast
        return self.calls.takeCalls(
            openingSince: now + (.zero - Self.openingLimit), withDataSince: self.standing == .unreachable ? nil : overdue)
    }
}
