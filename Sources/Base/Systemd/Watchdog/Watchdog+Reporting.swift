extension Watchdog {
    /// The watchdog's state, for metrics.
    package struct Health: Equatable, Sendable {
        /// The share of the interval that was left to the slowest source at the last beat; 0.75 and more is healthy.
        package var margin = 1.0
        /// The smallest margin since the start.
        package var lowestMargin = 1.0
        /// Sources that have not answered for half of the interval or longer.
        package var late: [String] = []
        /// Keep-alives sent since the start.
        package var pings = 0
        /// Beats since the start at which the keep-alive was withheld.
        package var withheld = 0
    }

    /// Sends the watchdog's notifications: through a `ServiceManager`, or nowhere if there is none.
    package struct Notifier: Sendable {
        package let ping: @Sendable () throws -> Void
        package let trigger: @Sendable () throws -> Void

        package init(ping: @escaping @Sendable () throws -> Void, trigger: @escaping @Sendable () throws -> Void) {
            self.ping = ping
            self.trigger = trigger
        }

        package init(_ manager: ServiceManager) {
            self.init(ping: { try manager.watchdog() }, trigger: { try manager.watchdogTrigger() })
        }
    }

    /// Events to log for the operator.
    package enum Event: Sendable {
        /// The named sources are late, so the keep-alive is withheld.
        case late([String])
        /// All have answered again.
        case recovered
        /// The named sources did not answer for a whole interval; systemd has been asked to kill the process.
        case triggered([String])
        /// Notifying systemd failed. Reported once, until it succeeds again.
        case notifyFailed(any Error)
    }
}

extension Watchdog.Health {
    /// Records one beat.
    mutating func note(_ verdict: WatchdogGate.Verdict, margin: Double) {
        self.margin = margin
        self.lowestMargin = min(self.lowestMargin, margin)
        switch verdict {
        case .ping:
            self.late = []
            self.pings += 1
        case .withhold(let late), .trigger(let late):
            self.late = late
            self.withheld += 1
        }
    }
}
