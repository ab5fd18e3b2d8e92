import NIOCore

/// NODE_NETWORK: a server's answer to a client that asks for packets in ROUTES. It replaces the server's earlier answer.
package struct NodeNetworkInfo: WirePayload, Equatable {
    package struct Range: Sendable, Hashable {
        package var network: NodeAddress
        package var length: UInt8

        package init(network: NodeAddress, length: UInt8) { (self.network, self.length) = (network, length) }
    }

    package static let frameType = FrameType.nodeNetwork
    /// Together they fit into a frame.
    private static let (rangeLimit, hostLimit, ownLimit) = (4_000, 10_000, 16)

    /// The client's address; nil if this server carries no packets for it.
    package var address: NodeAddress?
    /// Why it has none.
    package var problem: String
    /// Whether the server has loaded the Nodes. If not, `hosts` has only servers.
    package var isComplete: Bool
    /// Where the other workers' addresses are.
    package private(set) var ranges: [Range]
    /// The addresses of the servers, and the InternalIPs of the untunnelled Nodes.
    package private(set) var hosts: [NodeAddress]
    /// Those of `hosts` that are this server's machine.
    package private(set) var own: [NodeAddress]

    package init(
        address: NodeAddress? = nil, problem: String = "", isComplete: Bool = false, ranges: [Range] = [],
        hosts: [NodeAddress] = [], own: [NodeAddress] = []
    ) {
        (self.address, self.problem, self.isComplete) = (address, WireText.clean(problem), isComplete)
        self.ranges = Array(ranges.prefix(Self.rangeLimit))
        self.hosts = Array(hosts.prefix(Self.hostLimit))
        self.own = Array(own.prefix(Self.ownLimit))
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(self.address ?? 0, UInt8(self.isComplete ? 1 : 0))
        buffer.writeWireText(self.problem)
        buffer.writeInteger(UInt16(self.ranges.count))
        for range in self.ranges { buffer.writeMultipleIntegers(range.network, range.length) }
        for addresses in [self.hosts, self.own] {
            buffer.writeInteger(UInt16(addresses.count))
            for address in addresses { buffer.writeInteger(address) }
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let (address, flags) = (try buffer.readWire(UInt32.self, "address"), try buffer.readWire(UInt8.self, "flags"))
        let problem = try buffer.readWireText("problem")
        var (ranges, lists): ([Range], [[NodeAddress]]) = ([], [[], []])
        for _ in 0..<(try buffer.readWire(UInt16.self, "range count")) {
            ranges.append(
                Range(network: try buffer.readWire(UInt32.self, "range"), length: try buffer.readWire(UInt8.self, "length")))
        }
        for index in lists.indices {
            for _ in 0..<(try buffer.readWire(UInt16.self, "host count")) {
                lists[index].append(try buffer.readWire(UInt32.self, "host"))
            }
        }
        self.init(
            address: address == 0 ? nil : address, problem: problem, isComplete: flags & 1 != 0, ranges: ranges, hosts: lists[0],
            own: lists[1])
    }
}
