/// A named target that a server offers to clients.
package struct ServiceSettings: Sendable, Equatable {
    /// By which clients open it, lower-cased.
    package var name: String
    /// At least one; a healthy one is dialled.
    package var targets: [HostPort]
    /// How its targets' health is found out.
    package var health = HealthSettings()
    /// Whether a dial that is slow, though accepted, may be repeated elsewhere.
    package var hedgeDial = false

    /// A service whose targets are checked passively.
    package init(name: String, targets: [HostPort]) {
        self.name = name
        self.targets = targets
    }
}

/// How a target's health is found out.
package struct HealthSettings: Sendable, Equatable {
    package enum Kind: String, Sendable, CaseIterable {
        /// A connection, or a request over HTTP or HTTPS, at each interval.
        case tcp, http, https
        /// The dials of real streams. Only a target that they found down is probed, by TCP, until it is back.
        case passive
        /// Every target counts as healthy.
        case off = "none"
    }

    /// Default: tcp where `health` is written, else passive. Servers such as MariaDB block a host that connects and says nothing.
    package var kind = Kind.passive
    /// The path of the request; of no meaning for TCP.
    package var path = "/"
    /// From one try to the next. Default 2 s.
    package var interval = Duration.seconds(2)
    /// For one try. Default 1 s, and 15 s over HTTP and HTTPS.
    package var timeout = Duration.seconds(1)
    /// A target whose check has not answered for this long is avoided, without counting as failed yet.
    package var slowAfter: Duration?
    /// How long a failed target may leave a connection unanswered while a healthy one exists; zero: for ever.
    package var resetAfter = Duration.seconds(10)
    /// Failures in a row after which the target counts as down.
    package var unhealthyAfter = 2
    /// For https: take any certificate. It is only the health that is asked, nothing is sent.
    package var insecure = false

    /// The defaults.
    package init() {}

    /// The defaults of a kind.
    init(_ kind: Kind) {
        self.kind = kind
        // kubeadm's own probe gives a loaded apiserver 15 s. One that hangs should not get new connections for that long.
        if kind == .http || kind == .https { (timeout, slowAfter) = (.seconds(15), .seconds(3)) }
    }
}
