import TunnelWire

/// The link by which each UDP call of another Node has come. Sans-IO.
///
/// A controller that forwards for a Node admits only the answers to calls that it has seen itself. A Node with a route over several
/// controllers spreads its calls among them, so the Node's address does not tell the way back.
struct ReturnLinks {
    private enum Key: Hashable {
        case call(caller: PacketAddress, callerPort: UInt16, calledPort: UInt16)
        /// The fragments of an answer, which one controller has to put together.
        case fragments(caller: PacketAddress, datagram: UInt32)
    }

    /// At least this many of the latest keys are kept, and at most twice as many.
    private static let generationLimit: Int = 8_192

    /// Every controller admits an overlay, and its many source ports would displace the calls.
    let overlayPorts: [Int]
    private var recent: [Key: ObjectIdentifier] = [:]
    private var older: [Key: ObjectIdentifier] = [:]

    init(overlayPorts: [Int]) { self.overlayPorts = overlayPorts }

    mutating func note(_ call: Packet, through link: ObjectIdentifier) {
        guard let udp = self.headers(of: call)?.udp else { return }
        self[.call(caller: call.source, callerPort: udp.sourcePort, calledPort: udp.destinationPort)] = link
    }

    /// Nil unless the packet answers a call. A datagram's first fragment has to come before its others.
    mutating func link(for answer: Packet) -> ObjectIdentifier? {
        guard !self.recent.isEmpty || !self.older.isEmpty, let (udp, fragment) = self.headers(of: answer) else { return nil }
        let fragments: Key? = fragment.map { .fragments(caller: answer.destination, datagram: $0.datagram) }
        guard let udp else { return fragments.flatMap { self[$0] } }
        let link: ObjectIdentifier? =
            self[.call(caller: answer.destination, callerPort: udp.destinationPort, calledPort: udp.sourcePort)]
        if let fragments { self[fragments] = link }
        return link
    }

    /// Nil unless it is UDP, and no overlay. A later fragment has no UDP header.
    private func headers(of packet: Packet) -> (udp: UDPHeader?, fragment: IPHeader.Fragment?)? {
        packet.withParts { _, bytes in
            guard let ip = IPHeader(bytes), ip.transport == .udp else { return nil }
            if let fragment = ip.fragment, !fragment.isFirst { return (nil, fragment) }
            guard let udp = UDPHeader(bytes, at: ip.headerLength), !self.overlayPorts.contains(Int(udp.destinationPort)) else {
                return nil
            }
            return (udp, ip.fragment)
        }
    }

    private subscript(key: Key) -> ObjectIdentifier? {
        get { self.recent[key] ?? self.older[key] }
        set {
            if self.recent.count >= Self.generationLimit {
                self.older = self.recent
                self.recent = [:]
            }
            self.recent[key] = newValue
            if newValue == nil { self.older[key] = nil }
        }
    }
}
