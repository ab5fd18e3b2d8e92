import Addresses
import Identity
import Settings
import Support

/// An address at which a server should answer.
struct ServerTarget: Sendable, Equatable {
    enum Kind: Sendable {
        /// In the configuration, or a member of the cluster.
        case required
        /// Announced by a server, or a member that has stopped. The tunnel may work without it.
        case optional
        /// Only in the configuration, while the cluster lists other addresses. Its server may have moved, or been removed.
        case unlisted
        /// Where this machine's server listens.
        case listener
        /// Where this machine's server tells clients to dial. Many NATs do not let it reach itself there.
        case advertised

        var isOwn: Bool { self == .listener || self == .advertised }
    }

    var address: HostPort
    var kind: Kind
}

/// What became of one connection to a server.
enum ProbeOutcome: Sendable {
    /// A server's description of itself.
    struct Identity: Sendable, Equatable {
        var name: String
        var software: String
        /// Empty without a cluster.
        var cluster = ""
        var installation: String
    }

    struct Answer: Sendable {
        var identity: Identity
        var certificate: String
        /// Seconds by which its clock is ahead of ours, at least and at most.
        var clockOffset: ClosedRange<Double>
    }

    /// Both ends are authenticated, and full-sized packets have passed in both directions.
    case answered(Answer)
    /// The server has identified itself but was not authenticated, for the given reason.
    case unverified(Identity, reason: String)
    /// One end does not accept the other.
    case rejected(String, isTokenRefused: Bool = false)
    /// The other end is not a gotunnel server, or closed the connection.
    case failed(String)
    /// TCP connected, and the connection was closed or reset as soon as TLS began.
    case cut
    /// TCP connected, and then data stopped arriving.
    case stalled
    case connectionRefused
    case unreachable(String)

    var identity: Identity? {
        switch self {
        case .answered(let answer): answer.identity
        case .unverified(let identity, _): identity
        default: nil
        }
    }

    var isStalled: Bool { if case .stalled = self { true } else { false } }
}

/// What is known about one target.
struct ServerFacts: Sendable {
    /// What was found below a connection that has failed.
    enum Evidence: Sendable, Equatable {
        /// This machine has no address of that family.
        case noAddress
        /// This machine has no route to the target, other than into the tunnel.
        case noRoute
        /// A DNAT rule on this machine redirects the connection.
        case translated(to: HostPort)
        /// The address is on this interface of this machine.
        case ownAddress(interface: String)
        /// This route takes it to an interface that leads only to containers, pods or virtual machines.
        case swallowed(route: CIDR, interface: String)
        /// The path works, so only the port does not.
        case answersPing
    }

    /// One of the target's IP addresses.
    struct Endpoint: Sendable {
        var address: HostPort
        var outcome: ProbeOutcome
        /// Set if connections stall unless their packets are limited: the largest size that was seen to pass.
        var packetLimit: Int?
        /// Some connections were answered and others stalled, whatever the size of their packets.
        var isErratic = false
        var evidence: Evidence?

        var isIPv6: Bool { self.address.address?.isIPv6 ?? false }
        var isTranslated: Bool { if case .translated? = self.evidence { true } else { false } }
        /// No packet for it leaves this machine.
        var isUnrouted: Bool { self.evidence == .noAddress || self.evidence == .noRoute }

        /// Nothing accepts a connection there.
        var isSilent: Bool {
            switch self.outcome {
            case .connectionRefused, .unreachable: true
            default: false
            }
        }
    }

    var target: ServerTarget
    /// Why the name has no address.
    var lookupFailure: String?
    /// The proxy that was asked to connect, and to resolve the name.
    var proxy: ProxyURL?
    /// A proxy from the environment that failed, although the server can be reached without it.
    var bypassedProxy: ProxyURL?
    var endpoints: [Endpoint] = []

    var isSilent: Bool { self.endpoints.allSatisfy(\.isSilent) }

    var isServed: Bool { self.endpoints.contains { $0.outcome.identity != nil } }
}
