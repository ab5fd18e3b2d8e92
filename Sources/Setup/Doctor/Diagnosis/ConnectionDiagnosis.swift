import Addresses
import Settings

/// Names the lowest layer at which a connection to a server fails. Without evidence for a cause, it says what was seen.
struct ConnectionDiagnosis {
    let check: Finding.Check
    let message: String
    let remedy: String

    private init(_ check: Finding.Check, _ message: String, remedy: String) {
        self.check = check
        self.message = message
        self.remedy = remedy
    }

    /// Nil if the port is open.
    static func of(_ endpoint: ServerFacts.Endpoint, isProxied: Bool) -> ConnectionDiagnosis? {
        let family: String = endpoint.isIPv6 ? "IPv6" : "IPv4"
        switch endpoint.evidence {
        case .noAddress?:
            let isGlobal: Bool = endpoint.isIPv6 && !(endpoint.address.address?.isUniqueLocal ?? false)
            return Self(
                .address, "this machine has no \(isGlobal ? "global IPv6" : family) address",
                remedy:
                    "bring up its network, or have the controller advertise an address of the other family with gotunnelctl readdress"
            )
        case .noRoute?:
            return Self(
                .route, "this machine has no \(family) route there",
                remedy: "restore the route through its own router, never through \(NodeNetworkSettings.interface); "
                    + "see ip \(endpoint.isIPv6 ? "-6 " : "")route")
        case .translated(let destination)?:
            return Self(
                .route, "a DNAT rule of this machine sends it to \(destination), where no gotunnel server answers",
                remedy: "if that is intended, see whether that machine is up. Otherwise exempt it from that rule; "
                    + "if it is kube-proxy's, give the controller an address or port that no Service has")
        case .ownAddress(let interface)?:
            return Self(
                .route, "that address is this machine's own, on the interface \(interface), and no server answers here",
                remedy: "if this machine is that controller, start gotunnel-server. Otherwise take the address off \(interface); "
                    + "if kube-proxy has put it there as a Service's external IP, "
                    + "give the controller an address that no Service has"
            )
        case .swallowed(let route, let interface)?:
            let remedy: String =
                route.length == 0
                ? "delete that route, and keep the DHCP client off such interfaces, as with denyinterfaces veth* in /etc/dhcpcd.conf"
                : "unless the controller is behind \(interface), delete that route, or give that network another range"
            return Self(
                .route,
                "the \(route.length == 0 ? "default route" : "route \(route)") of this machine sends it to \(interface), "
                    + "which is not its uplink", remedy: remedy)
        case .answersPing?, nil: return Self.ofPort(endpoint, isProxied: isProxied)
        }
    }

    private static func ofPort(_ endpoint: ServerFacts.Endpoint, isProxied: Bool) -> ConnectionDiagnosis? {
        let port: Int = endpoint.address.port
        switch endpoint.outcome {
        case .answered, .unverified, .rejected, .failed: return nil
        case .connectionRefused:
            return Self(
                .port, "connection refused",
                remedy:
                    "start gotunnel-server there if it is stopped; otherwise look at its server.addr, and for a rule that rejects the port"
            )
        case .unreachable(let reason) where isProxied:
            // The reason names the proxy, as the finding's subject does.
            let message = String(reason.split(separator: ": ", maxSplits: 1).last ?? "")
            return Self(.port, message, remedy: "check the proxy, and client.proxy or $HTTPS_PROXY")
        case .unreachable(let reason) where endpoint.evidence == .answersPing:
            return Self(
                .port, "\(reason), although that address answers ping",
                remedy: "check that firewalls allow TCP port \(port), and behind NAT, that it is forwarded to a running machine")
        case .unreachable(let reason):
            return Self(
                .port, reason,
                remedy:
                    "the cause does not show here: see whether that machine is up, and packets pass in both directions on TCP port \(port)"
            )
        case .cut:
            return Self(
                .port, "accepts a connection, which is cut as soon as TLS begins",
                remedy: "a firewall on this network or on the way may inspect traffic: ask its administrator to allow TLS to "
                    + "TCP port \(port). Otherwise the port is another program's, or a front's that reaches no server")
        case .stalled:
            return Self(
                .port, "accepts connections but does not answer",
                remedy: "check whether the server there is hung or short of CPU, the path is slow or loses packets, "
                    + "or the port is another program's")
        }
    }
}
