/// A named target that a server offers to clients.
package struct ServiceSettings: Sendable, Equatable {
    /// Lower-cased.
    package var name: String
    /// There is at least one. A healthy one is dialled.
    package var targets: [TargetAddress]
    package var portProtocol = PortProtocol.tcp
    /// The header that tells the targets the caller's address; nil: none.
    package var proxyProtocol: ProxyProtocolVersion?
    /// When a UDP flow ends for lack of datagrams; nil: the default.
    package var idleTimeout: Duration?
    package var health = HealthSettings()
    /// Whether an open that was accepted but is slow to connect may be hedged on another server.
    package var hedgeDial = false
    /// The one client that may map the ports of the targets on this machine.
    package var mappedBy: String?

    /// A service whose targets are checked passively.
    package init(name: String, targets: [TargetAddress]) {
        self.name = name
        self.targets = targets
    }

    /// Whether the target gets a check of which its program notices nothing. Another machine's firewall would count the checks,
    /// and `ufw limit` lock this one out.
    package func isCheckedHalfOpen(_ target: TargetAddress) -> Bool {
        let isLoopback: Bool = target.hostPort.map { $0.address?.isLoopback ?? ($0.host == .name("localhost")) } ?? false
        return isLoopback && self.health.kind == .passive && self.health.isDefault && self.portProtocol == .tcp
    }
}

/// A target's health check.
package struct HealthSettings: Sendable, Equatable {
    package enum Kind: String, Sendable, CaseIterable {
        /// A connection, or a request over HTTP or HTTPS, at each interval.
        case tcp, http, https
        /// Judged by the dials of real streams. Only a target that they found down is probed, until it recovers.
        case passive
        /// Every target counts as healthy.
        case off = "none"
    }

    /// Default: tcp where `health` is written, else passive. Servers such as MariaDB block a machine that connects and says
    /// nothing.
    package var kind = Kind.passive
    /// The HTTP request path.
    package var path = "/"
    /// The time between two checks.
    package var interval = Duration.seconds(2)
    /// Per check. Default 1 s, and 15 s for HTTP and HTTPS.
    package var timeout = Duration.seconds(1)
    /// A target whose check has not answered for this long is avoided, without counting as failed yet.
    package var slowAfter: Duration?
    /// How long an unhealthy target may leave a connection unanswered while a healthy one exists; zero for no limit.
    package var resetAfter = Duration.seconds(10)
    /// Consecutive failures after which the target counts as down.
    package var unhealthyAfter = 2
    /// For tcp: the target is an apiserver, which also fails if it leaves a request unanswered, or says that it is not ready.
    package var asksApiserver = false
    /// For https: skip certificate verification. The check sends no credentials.
    package var insecure = false
    /// False where `health` is written.
    private(set) var isDefault: Bool = true

    package init() {}

    /// The defaults of a kind.
    init(_ kind: Kind) {
        self.kind = kind
        self.isDefault = false
        // kubeadm's own probe gives a loaded apiserver 15 s. One that hangs should not get new connections for that long.
        if kind == .http || kind == .https {
            timeout = .seconds(15)
            slowAfter = .seconds(3)
        }
    }
}
