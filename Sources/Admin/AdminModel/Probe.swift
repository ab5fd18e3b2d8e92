/// An attempt to reach an address, whose packets every machine can tell from all others, also after NAT and in an overlay.
package struct Probe: Codable, Hashable, Sendable {
    package enum Kind: String, Codable, Sendable {
        /// A connection whose initial sequence number is the tag.
        case tcp
        /// An ICMP echo with the tag as its payload.
        case echo
        /// A DNS query by UDP with the tag as its name.
        case dns
        /// A datagram for an overlay's port, which the overlay's device discards. Only a trace shows that it has arrived.
        case overlay
        /// The same in the other direction, which a trace takes for its reply.
        case overlayReply
    }

    package struct Outcome: Codable, Sendable, Equatable {
        package enum Result: String, Codable, Sendable {
            case answered
            /// A reset or "port unreachable" has come back, from the target or from a rule on the way.
            case refused
            case failed
            /// No rule on the sender leads that Service's address to a pod.
            case untranslated
            /// Nothing was sent.
            case untried
        }

        package var result: Result
        package var reason: String?
        /// For a Service: an endpoint to which the sender's rules lead it.
        package var endpoint: String?

        private enum CodingKeys: String, CodingKey { case result, reason, endpoint }

        package init(_ result: Result, _ reason: String? = nil) {
            self.result = result
            self.reason = reason
        }
    }

    /// The sequence numbers that follow a tag do not wrap.
    package static let tags: Range<UInt32> = 0x1_0000..<0xFFFF_0000

    package var kind: Kind
    package var address: String
    package var port: UInt16
    /// The length of an echo's IP packet.
    package var size: UInt16?
    package var tag: UInt32
    /// The address to send it from; nil leaves that to the route.
    package var source: String?

    private enum CodingKeys: String, CodingKey { case kind, address, port, size, tag, source }

    package var isOverlay: Bool { self.kind == .overlay || self.kind == .overlayReply }

    package init(_ kind: Kind, address: String, port: UInt16 = 0, size: UInt16? = nil, tag: UInt32 = .random(in: Probe.tags)) {
        self.kind = kind
        self.address = address
        self.port = port
        self.size = size
        self.tag = tag
    }
}

/// What one machine's kernel has done with the packets of a `Probe`.
package struct TraceReport: Codable, Sendable, Equatable {
    /// The cases are in the order in which they happen.
    package enum Leg: String, Codable, Sendable, CaseIterable {
        case request, reply
        /// The packets after the TCP handshake.
        case laterRequest, laterReply
    }

    /// What has stopped a packet.
    package struct Obstacle: Codable, Sendable, Hashable {
        /// A whole clause, such as `the rule "…" in … stops it`.
        package var cause: String
        /// Nil for a rule if no command is safe to suggest.
        package var remedy: String?
        /// The obstacle is another program's rule or policy, which waiting does not mend.
        package var isForeignRule: Bool = false
        /// The rule is, or may be, in a chain with which a CNI enforces NetworkPolicies.
        package var isNetworkPolicy: Bool = false

        /// A CNI makes its routes and devices again when it starts.
        package static let restartOfCNI = "restart the CNI's pod there, or with k3s the agent"

        private enum CodingKeys: String, CodingKey { case cause, remedy, isForeignRule, isNetworkPolicy }

        package init(_ cause: String, remedy: String?) {
            self.cause = cause
            self.remedy = remedy
        }
    }

    /// The last that was seen of one leg.
    package struct End: Codable, Sendable, Equatable {
        package var leg: Leg
        /// Such as `UDP 10.0.0.11 > 10.0.0.12:8472`.
        package var packet: String
        /// The packet is the overlay's, and has the probe inside.
        package var isWrapped: Bool = false
        /// The names of the interfaces. Without an obstacle, it has left by `output`, or was delivered to this machine.
        package var input: String?
        package var output: String?
        /// `output` is an overlay's or a VPN's device, which puts the packet into another, or drops it.
        package var entersDevice: Bool = false
        package var obstacle: Obstacle?

        private enum CodingKeys: String, CodingKey { case leg, packet, isWrapped, input, output, entersDevice, obstacle }

        package init(_ leg: Leg, packet: String) {
            self.leg = leg
            self.packet = packet
        }
    }

    /// A leg that this machine has not seen is left out.
    package var ends: [End]
    /// A table of iptables-legacy has stopped it. Its counters will name the rule once the probe has been sent again.
    package var needsRepeat: Bool

    private enum CodingKeys: String, CodingKey { case ends, needsRepeat }

    package init(ends: [End], needsRepeat: Bool = false) {
        self.ends = ends
        self.needsRepeat = needsRepeat
    }

    package subscript(leg: Leg) -> End? { self.ends.first { $0.leg == leg } }
}
