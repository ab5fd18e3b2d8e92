import Addresses
import Settings

/// Tells a path MTU black hole from a server that hangs. Both accept a TCP connection and then fall silent: a ClientHello with a
/// post-quantum key share already fills a packet. Only the black hole answers when the packets are smaller.
enum PacketSizeSearch {
    /// The MTUs of Ethernet, PPPoE, common tunnels and clouds, and the minimums of IPv6 and IPv4. Nil is no limit: a control that
    /// runs at the same time, so that a server that has just recovered is not mistaken for a black hole.
    static let sizes: [Int?] = [nil, 1_500, 1_492, 1_450, 1_420, 1_400, 1_360, 1_280, 576]

    /// - Parameter retries: one for each of `sizes`, made after a connection had stalled.
    static func conclusion(about address: HostPort, from retries: [ProbeOutcome]) -> ServerFacts.Endpoint {
        let passed = retries.firstIndex { outcome in
            switch outcome {
            case .answered, .unverified, .rejected: true
            case .failed, .cut, .stalled, .connectionRefused, .unreachable: false
            }
        }
        guard let passed else { return .init(address: address, outcome: retries.first ?? .stalled) }
        // A black hole spares every smaller size. Loss and overload strike at random.
        let isErratic = retries[passed...].contains(where: \.isStalled)
        let limit = retries[0].isStalled && !isErratic ? Self.sizes[passed] : nil
        return .init(address: address, outcome: retries[passed], packetLimit: limit, isErratic: isErratic)
    }

    /// Random loss can look like a black hole once, but hardly twice with the same limit.
    static func confirming(_ first: ServerFacts.Endpoint, by second: ServerFacts.Endpoint) -> ServerFacts.Endpoint {
        first.packetLimit == second.packetLimit ? first : .init(address: first.address, outcome: first.outcome, isErratic: true)
    }
}
