import Support

/// The election's timeouts, all derived from the election timeout E.
package struct ElectionConfiguration: Sendable {
    /// E: a server starts an election after a random time between E and 2E without a leader.
    package var timeout: Duration
    /// No other server can ever link to this one, so its heartbeats have no recipient.
    package var isAlone: Bool

    package init(timeout: Duration = .seconds(1), isAlone: Bool = false) {
        self.timeout = timeout
        self.isAlone = isAlone
    }

    var heartbeatInterval: Duration { self.timeout / 5 }
    /// The heartbeat interval of a standalone server. Requested rounds do not wait for it.
    var loneInterval: Duration { self.timeout * 10 }
    /// How long an acknowledged heartbeat round secures the leadership, counted from when it was sent. Shorter than E to tolerate
    /// two clocks that drift by 10 % in opposite directions.
    package var lease: Duration { self.timeout * 8 / 10 }
    /// The minimum interval between requested rounds.
    var roundSpacing: Duration { .milliseconds(2) }
    /// The longest random delay before an election when the leader is known to be gone; it avoids split votes.
    var failoverDelay: Duration { self.timeout * 15 / 100 }
    /// A candidate retries after a random time between this and twice this.
    var voteTimeout: Duration { self.timeout * 15 / 100 }
}

/// A duration drawn uniformly from `range`, in whole nanoseconds.
func randomSpan(_ range: Range<Duration>, using rng: inout some RandomNumberGenerator) -> Duration {
    let low = range.lowerBound.wholeNanoseconds
    let high = range.upperBound.wholeNanoseconds
    return .nanoseconds(low < high ? Int64.random(in: low..<high, using: &rng) : low)
}
