import Support
import TunnelWire

/// The ongoing failure detection for one member.
struct FailureDetection: Sendable {
    var probe: PendingProbe?
    var suspicion: Suspicion?
    var crashCheck: CrashCheck?

    var isEmpty: Bool { self.probe == nil && self.suspicion == nil && self.crashCheck == nil }

    var deadline: Instant? {
        var deadline = Instant.earlier(self.probe?.indirectAt, self.probe?.deadline)
        deadline = Instant.earlier(deadline, self.suspicion?.deadline)
        return Instant.earlier(deadline, self.crashCheck?.windowEnd)
    }
}

/// A ping that waits for its answer.
struct PendingProbe: Sendable {
    var sequence: UInt64
    /// When the indirect probes start; nil once they have.
    var indirectAt: Instant?
    var deadline: Instant
    /// The members that were asked to probe indirectly.
    var helpers: [ServerName] = []
    var askedAt: Instant?
    /// The helpers that reported no answer, which shows that this server's own network works.
    var nacks: Set<ServerName> = []
}

/// The time that a suspected member has to refute.
struct Suspicion: Sendable {
    var begun: Instant
    /// This server's own probe failed; otherwise it learned of the suspicion by gossip.
    var isOwn: Bool
    /// The local health multiplier when it began.
    var multiplier: Int
    /// When the member is declared dead.
    var deadline: Instant
    /// By how much and how often it was extended because this server was stalled.
    var postponement = Duration.zero
    var postponements = 0

    init(begun: Instant, isOwn: Bool, multiplier: Int) {
        self.begun = begun
        self.isOwn = isOwn
        self.multiplier = multiplier
        self.deadline = begun
    }

    /// Restarts the timeout from now.
    mutating func restart(now: Instant) {
        self.deadline = now + (self.deadline - self.begun - self.postponement)
        self.begun = now
        self.postponement = .zero
    }

    mutating func postpone(by span: Duration) {
        self.postponement += span
        self.deadline = self.deadline + span
    }

    /// The suspicion timeout: the maximum without confirmations, falling quickly to the minimum with them.
    static func span(
        confirmations: Int, expected: Int, configuration: MembershipConfiguration
    ) -> Duration {
        guard confirmations < expected else { return configuration.suspicionMinimum }
        let harmonic = { (count: Int) in (1...max(1, count)).reduce(0) { $0 + 1_000 / $1 } }
        let share = confirmations == 0 ? 0 : harmonic(confirmations) * 1_000 / harmonic(expected)
        return configuration.suspicionMaximum - (configuration.suspicionMaximum - configuration.suspicionMinimum) * share / 1_000
    }
}

/// A member's link broke or a dial to it was refused, so it has probably crashed.
struct CrashCheck: Sendable {
    /// The sequence number of the requests to the helpers.
    var sequence: UInt64
    /// The deadline for the helpers to reach it; nil once it has passed.
    var windowEnd: Instant?
    /// A further dial was refused.
    var isRefused = false
    /// The members that were asked to probe it.
    var helpers: [ServerName]
    /// The helpers that could not reach it.
    var unreachable: Set<ServerName> = []

    /// Whether the member is certainly dead: its port is closed, and no helper reaches it.
    var isConclusive: Bool {
        self.isRefused && (self.windowEnd == nil || self.helpers.allSatisfy(self.unreachable.contains))
    }
}

/// A ping on behalf of another member whose own got no answer.
struct IndirectProbe: Sendable {
    var requester: ServerName
    var requestSequence: UInt64
    var target: ServerName
    /// The sequence number of this server's ping.
    var sequence: UInt64
    var deadline: Instant
}

/// Lifeguard's local health: a server that is itself slow gives others more time.
struct LocalHealth: Sendable {
    /// 0 is healthy.
    private(set) var score = 0
    private var worsenedAt: Instant?

    func multiplier(limit: Int) -> Int { min(1 + self.score, limit) }

    /// At most once per `spacing`, because one stall has many symptoms.
    mutating func worsen(now: Instant, spacing: Duration, limit: Int) {
        if let last = self.worsenedAt, now < last + spacing { return }
        self.worsenedAt = now
        self.score = min(self.score + 1, limit - 1)
    }

    mutating func improve() { self.score = max(0, self.score - 1) }
}
