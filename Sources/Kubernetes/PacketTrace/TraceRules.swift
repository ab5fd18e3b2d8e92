import AdminModel
import Netlink

/// The table that traces one probe. It changes no packet, and has no verdict but the policy `accept`. Pure.
///
///     chain input_start { type filter hook input priority -2147483647; jump probe }
///     chain input_end { type filter hook input priority 2147483646; }
///     chain probe { meta l4proto 6-6 @th,32,32 TAG meta nftrace set 1 goto request; … }
///     chain request { }
///
/// The `goto` puts the leg into the event, which has too little of an overlay's packet to tell.
struct TraceRules {
    /// Which of the probe's packets it is.
    struct Label: Hashable, Sendable {
        var leg: TraceReport.Leg
        var isWrapped: Bool

        static let all: [Label] = TraceReport.Leg.allCases.flatMap {
            [Label(leg: $0, isWrapped: false), Label(leg: $0, isWrapped: true)]
        }

        var name: String { self.leg.rawValue + (self.isWrapped ? "InOverlay" : "") }
    }

    /// A number in the probe's transport header or payload.
    private struct Field {
        var offset: Int
        var length: Int = 4
        var values: ClosedRange<UInt32>
    }

    private enum TCPOffset {
        static let sourcePort: Int = 0
        static let destinationPort: Int = 2
        static let sequence: Int = 4
        static let acknowledgement: Int = 8
    }

    let probe: Probe

    /// The bytes of a connection that are traced, which hold a TLS ClientHello.
    private static let tracedBytes: UInt32 = 4_096
    /// The headers of UDP, of VXLAN or of Geneve without options, and of Ethernet.
    private static let udpOverlayLength: Int = 8 + 8 + 14

    var table: String { "gotunnel_trace_\(String(self.probe.tag, radix: 16))" }

    /// - Parameter devices: the interfaces at which another table may drop a packet before the hook `prerouting`.
    func ruleset(ingress devices: [String]) -> Ruleset {
        var chains: [Ruleset.Chain] = Label.all.map { Ruleset.Chain($0.name, []) } + [Ruleset.Chain("probe", self.matches)]
        chains += Checkpoint.all.map { checkpoint in
            // A traced packet gets an event for the policy of each base chain, so only the first in a hook needs a rule.
            let rules: [Ruleset.Rule] = checkpoint.isStart ? [[.jump("probe")]] : []
            return Ruleset.Chain(checkpoint.name, .filter, checkpoint.hook, priority: checkpoint.priority, rules)
        }
        chains += devices.enumerated().map { index, device in
            var chain = Ruleset.Chain("ingress_\(index)", .filter, .ingress, priority: .min + 1, [[.jump("probe")]])
            chain.device = device
            return chain
        }
        return Ruleset(table: self.table, chains: chains)
    }

    private var matches: [Ruleset.Rule] {
        let ipLength: Int = self.probe.isIPv6 ? 40 : 20
        var carriers: [(transport: Statement.Transport, offset: Int)] = [
            (self.transport, 0), (.udp, Self.udpOverlayLength + ipLength),
        ]
        if !self.probe.isIPv6 { carriers.append((.ipip, ipLength)) }
        return carriers.flatMap { transport, offset in
            self.signatures.map { leg, fields -> Ruleset.Rule in
                let tests: [Statement] = fields.map { .transportField(offset: offset + $0.offset, length: $0.length, $0.values) }
                return [.opaqueTransport(transport)] + tests + [.trace, .goto(Label(leg: leg, isWrapped: offset > 0).name)]
            }
        }
    }

    private var transport: Statement.Transport {
        switch self.probe.kind {
        case .tcp: .tcp
        case .dns, .overlay, .overlayReply: .udp
        case .echo: self.probe.isIPv6 ? .icmpv6 : .icmp
        }
    }

    /// NAT changes none of these fields. The port of a Service is the exception, whose later packets are then not traced.
    private var signatures: [(leg: TraceReport.Leg, fields: [Field])] {
        let tag: UInt32 = self.probe.tag
        switch self.probe.kind {
        case .tcp:
            let port: ClosedRange<UInt32> = UInt32(self.probe.port)...UInt32(self.probe.port)
            let later: ClosedRange<UInt32> = tag + 1...tag + Self.tracedBytes
            return [
                (.request, [Field(offset: TCPOffset.sequence, values: tag...tag)]),
                (.reply, [Field(offset: TCPOffset.acknowledgement, values: tag + 1...tag + 1)]),
                (
                    .laterRequest,
                    [
                        Field(offset: TCPOffset.sequence, values: later),
                        Field(offset: TCPOffset.destinationPort, length: 2, values: port),
                    ]
                ),
                (
                    .laterReply,
                    [
                        Field(offset: TCPOffset.acknowledgement, values: later),
                        Field(offset: TCPOffset.sourcePort, length: 2, values: port),
                    ]
                ),
            ]
        case .echo:
            let payload: [Field] = [Field(offset: 8, values: tag...tag), Field(offset: 12, values: ~tag ... ~tag)]
            let types: (request: UInt32, reply: UInt32) = self.probe.isIPv6 ? (128, 129) : (8, 0)
            return [(TraceReport.Leg.request, types.request), (.reply, types.reply)].map { leg, type in
                (leg, payload + [Field(offset: 0, length: 1, values: type...type)])
            }
        case .dns:
            // The name follows the headers of UDP and DNS, and its own length. The first bit of the flags marks a response.
            let name = Field(offset: 8 + 12 + 1, values: tag...tag)
            return [(TraceReport.Leg.request, 0...127), (.reply, 128...255)].map { leg, flags in
                (leg, [name, Field(offset: 8 + 2, length: 1, values: flags)])
            }
        case .overlay, .overlayReply:
            // These follow the headers of UDP and of the overlay.
            return [(TraceReport.Leg.request, ~tag), (.reply, tag)].map { leg, direction in
                (leg, [Field(offset: 16, values: tag...tag), Field(offset: 20, values: direction...direction)])
            }
        }
    }
}

extension Probe {
    var isIPv6: Bool { self.address.contains(":") }
}
