import TunnelWire

/// The links by which the Nodes that are no workers have reached this one. Sans-IO.
///
/// A packet returns by the link on which its Node was last heard, because that controller is known to be in touch with the Node.
/// An answer by UDP returns by the link of its own call: a controller admits only the answers to calls that it has forwarded, and a
/// Node with a route over several controllers spreads its calls among them.
struct ReturnLinks {
    private enum Key: Hashable {
        case call(caller: PacketAddress, callerPort: UInt16, calledPort: UInt16)
        /// The fragments of an answer, which one controller has to put together.
        case fragments(caller: PacketAddress, datagram: UInt32)
    }

    /// At least this many of the latest keys are kept, and at most twice as many.
    private static let generationLimit: Int = 8_192

    /// Every controller admits an overlay, and its many source ports would displace the calls.
    private let overlayPorts: [Int]
    private var lastHeard: [NodeAddress: ObjectIdentifier] = [:]
    private var recent: [Key: ObjectIdentifier] = [:]
    private var older: [Key: ObjectIdentifier] = [:]

    init(overlayPorts: [Int]) { self.overlayPorts = overlayPorts }

    mutating func keep(only nodes: Set<NodeAddress>) { self.lastHeard = self.lastHeard.filter { nodes.contains($0.key) } }

    mutating func note(_ packets: ArraySlice<Packet>, from node: NodeAddress, through link: ObjectIdentifier) {
        self.lastHeard[node] = link
        for call in packets {
            guard let udp = self.headers(of: call)?.udp else { continue }
            self[.call(caller: call.source, callerPort: udp.sourcePort, calledPort: udp.destinationPort)] = link
        }
    }

    func link(to node: NodeAddress) -> ObjectIdentifier? { self.lastHeard[node] }

    /// Nil unless the packet answers a call. A datagram's first fragment has to come before its others.
    mutating func link(forAnswer answer: Packet) -> ObjectIdentifier? {
        guard !self.recent.isEmpty || !self.older.isEmpty, let (udp, fragment) = self.headers(of: answer) else { return nil }
        let fragments: Key? = fragment.map { .fragments(caller: answer.destination, datagram: $0.datagram) }
        guard let udp else { return fragments.flatMap { self[$0] } }
        let call = Key.call(caller: answer.destination, callerPort: udp.destinationPort, calledPort: udp.sourcePort)
        let link: ObjectIdentifier? = self[call]
        // A call counts as recent for as long as it is answered.
        if link != nil, self.recent[call] == nil { self[call] = link }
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
