import Timing

/// Decides when an event loop waits for the next message by polling instead of sleeping.
///
/// To go to sleep and be woken takes longer than to pass a message on, several times as long in a virtual machine. So a loop polls for a
/// moment after each message, and keeps an account: it may spend what the spared sleeps would have cost, and a small allowance for
/// trying. That is competitive spinning (Karlin, Li, Manasse and Owicki, 1991).
struct PollingPolicy {
    /// How long it polls for one message: as long as a Linux guest does before it halts (`guest_halt_poll_ns`).
    private static let longestPoll = Duration.microseconds(200)
    /// The same while streams are being opened: the other end dials several before it answers.
    private static let longestPollWhileOpening = Duration.microseconds(500)
    /// For so long after one opening, more are expected.
    private static let openingMemory = Duration.milliseconds(5)
    /// What a sleep is taken to cost: what one was measured to add to a round trip in a virtual machine.
    private static let sleep = Duration.microseconds(80)
    /// For each message, whatever comes of it: about a tenth of what it takes to pass one on.
    private static let allowance = Duration.microseconds(4)
    /// What a try needs.
    private static let stake = Duration.milliseconds(1)
    /// Savings outlast a few stalls of the machine, and the debt of a long one is soon paid.
    private static let balances = Duration.milliseconds(-4)...Duration.milliseconds(20)
    /// Tries begin at multiples of this, in nanoseconds, so that the loops of one machine try together: one that polls alone waits in
    /// vain while another is being woken.
    private static let period: Int64 = 64_000_000

    /// A turn takes the loop itself no longer. For the rest another thread had the processor, most likely one that makes the answer.
    private static let ownTurn = Duration.microseconds(8)
    /// A yield that is shorter has run no other thread.
    private static let emptyYield = Duration.microseconds(3)
    /// A thread that keeps the processor for so long is busy with something else. A loop that sleeps would have been woken meanwhile.
    private static let timeSlice = Duration.milliseconds(1)

    private enum State {
        /// Polling did not pay. Can transition to: polling.
        case paused(until: Moment)
        /// For so long since the last message. `isAlone`: no other thread wanted the processor in the last turn. Can transition to: paused,
        /// sleeping.
        case polling(for: Duration, isAlone: Bool)
        /// No message came in time. Can transition to: polling.
        case sleeping
    }

    private var state = State.paused(until: .distantPast)
    private var balance = Duration.zero
    private var openingsUntil = Moment.distantPast

    var isPolling: Bool {
        if case .polling = self.state { true } else { false }
    }

    /// A small message has come.
    mutating func message(now: Moment) {
        self.book(Self.allowance)
        switch self.state {
        case .paused(let until):
            guard now >= until else { return }
            guard self.balance >= Self.stake else { return self.pause(now: now) }
        case .polling(_, let isAlone):
            // A processor that has other work does not halt, and need not be woken.
            if isAlone { self.book(Self.sleep) }
        case .sleeping: break
        }
        self.state = .polling(for: .zero, isAlone: false)
    }

    /// A stream is being opened. That wakes a loop several times, so it may spend what one more sleep would cost.
    mutating func opening(now: Moment) {
        self.book(Self.sleep)
        self.openingsUntil = now + Self.openingMemory
        self.message(now: now)
    }

    /// A turn of the loop has found nothing to do and offered the processor to other threads.
    ///
    /// - Parameters:
    ///   - time: how long all of that took.
    ///   - yield: how long the offer took.
    mutating func idled(for time: Duration, yield: Duration, now: Moment) {
        guard case .polling(let before, _) = self.state else { return }
        let cost = time < Self.timeSlice ? min(time, Self.ownTurn) : time
        self.book(.zero - cost)
        guard self.balance > .zero else { return self.pause(now: now) }
        let longest = now < self.openingsUntil ? Self.longestPollWhileOpening : Self.longestPoll
        self.state = before + cost < longest ? .polling(for: before + cost, isAlone: yield < Self.emptyYield) : .sleeping
    }

    private mutating func book(_ amount: Duration) {
        self.balance = min(max(self.balance + amount, Self.balances.lowerBound), Self.balances.upperBound)
    }

    private mutating func pause(now: Moment) {
        self.state = .paused(until: Moment(nanoseconds: (now.nanoseconds / Self.period + 1) * Self.period))
    }
}
