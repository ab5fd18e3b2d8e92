import NIOCore

/// ROUTES: the destinations that a client claims. It replaces the client's earlier claims. The part that its server allows is
/// also a record of the registry.
package struct RouteClaims: WirePayload, Equatable {
    /// What a client that has a node address says about its device.
    package struct Device: Sendable, Equatable {
        /// A cluster that has lost its records gives it this address again, if that is free.
        package let address: NodeAddress
        /// Why its packets do not enter the device; empty if they do.
        package let problem: String
        /// Only an ordinary Node tells them.
        package var programs: ProgramPorts?

        package init(address: NodeAddress, problem: String = "", programs: ProgramPorts? = nil) {
            self.programs = programs
            self.address = address
            self.problem = WireText.clean(problem)
        }
    }

    /// An address of the client's machine that another Node has as its InternalIP.
    package struct SharedAddress: Sendable, Equatable {
        package let address: NodeAddress
        /// Whether the client's link comes from that address. Only a server sets it.
        package let isLinkSource: Bool

        package init(_ address: NodeAddress, isLinkSource: Bool = false) {
            self.address = address
            self.isLinkSource = isLinkSource
        }
    }

    package static let frameType = FrameType.routes
    private static let sharedAddressLimit: Int = 4

    /// The client is the Kubernetes node of its name.
    package var isNode: Bool
    /// The client asks for the node network. In the registry: its server can deliver packets to it now.
    package var carriesPackets: Bool
    /// Whether the client's device has an IPv6 address and routes.
    package var carriesIPv6: Bool = false
    /// Host names, IP addresses and ranges in CIDR notation.
    package private(set) var destinations: [String]
    /// Never in the registry.
    package var device: Device?
    /// Usually empty.
    package var sharedAddresses: [SharedAddress] = [] {
        didSet { self.sharedAddresses = Array(self.sharedAddresses.prefix(Self.sharedAddressLimit)) }
    }
    /// Nil unless the client takes part in direct links. The fields from here on are only in the registry.
    package var locator: Locator?
    /// The client's Node is reached without the tunnel. A client sends this too, for as long as it is on trial.
    package var isOrdinaryNode: Bool = false

    /// Truncates the list to what fits into a registry entry.
    package init(isNode: Bool = false, carriesPackets: Bool = false, destinations: [String] = [], device: Device? = nil) {
        self.device = device
        var room = 48 << 10
        self.isNode = isNode
        self.carriesPackets = isNode && carriesPackets
        self.destinations = Array(
            destinations.prefix(Limits.listEntries).prefix {
                room -= $0.utf8.count + 1
                return room >= 0
            })
    }

    package var isEmpty: Bool { !self.isNode && self.destinations.isEmpty }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(
            UInt8(
                flags: self.isNode, self.carriesPackets, self.device != nil, self.locator != nil, self.isOrdinaryNode,
                self.carriesIPv6, self.locator?.hasExtension ?? false, !self.sharedAddresses.isEmpty))
        buffer.writeWireHosts(self.destinations)
        if let device {
            buffer.writeWire(device.address)
            buffer.writeWireText(device.problem)
        }
        self.locator?.write(into: &buffer)
        if let locator, locator.hasExtension { locator.writeExtension(into: &buffer) }
        if !self.sharedAddresses.isEmpty { buffer.writeInteger(UInt8(self.sharedAddresses.count)) }
        for shared in self.sharedAddresses {
            buffer.writeWire(shared.address)
            buffer.writeInteger(UInt8(flags: shared.isLinkSource))
        }
        self.device?.programs?.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let flags = try buffer.readWire(UInt8.self, "route flags")
        self.init(isNode: flags & 1 != 0, carriesPackets: flags & 2 != 0, destinations: try buffer.readWireHosts("routes"))
        if flags & 4 != 0 {
            self.device = Device(
                address: try buffer.readNodeAddress("node address"), problem: try buffer.readWireText("problem"))
        }
        if flags & 8 != 0 { self.locator = try Locator(reading: &buffer) }
        self.isOrdinaryNode = flags & 16 != 0
        self.carriesIPv6 = flags & 32 != 0
        if flags & 64 != 0 { try self.locator?.readExtension(from: &buffer) }
        if flags & 128 != 0 { try self.readSharedAddresses(from: &buffer) }
        if self.device != nil, buffer.readableBytes > 0 { self.device?.programs = try ProgramPorts(reading: &buffer) }
    }

    private mutating func readSharedAddresses(from buffer: inout ByteBuffer) throws(WireError) {
        for _ in 0..<(try buffer.readWire(UInt8.self, "address count")) {
            let address: NodeAddress = try buffer.readNodeAddress("shared address")
            let isLinkSource: Bool = try buffer.readWire(UInt8.self, "address flags") & 1 != 0
            guard self.sharedAddresses.count < Self.sharedAddressLimit else { continue }
            self.sharedAddresses.append(SharedAddress(address, isLinkSource: isLinkSource))
        }
    }
}

/// NODE: the Kubernetes information that a node's client needs. It replaces the server's earlier NODE.
package struct NodeInfo: WirePayload, Equatable {
    package static let frameType = FrameType.node
    private static let maximumAddresses = 200
    private static let maximumPodCIDRs = 16
    private static let maximumEndpoints = 32
    /// Each precedes an optional part. Any other bytes in their place are a later version's, and are ignored.
    private static let distributionTag: UInt8 = 6
    private static let endpointsTag: UInt8 = 7

    /// Where programs on the node may try to reach the apiserver.
    package private(set) var apiserver: [PeerAddress]
    /// The pod CIDRs of the client's own Node.
    package private(set) var podCIDRs: [String]
    /// The name of the cluster's distribution; empty for kubeadm.
    package private(set) var distribution: String
    /// The addresses in `apiserver` that must lead to their own machine, or nowhere. Empty without a distribution.
    package private(set) var pinned: [PeerAddress]
    /// The addresses in `apiserver` that are endpoints of the Service `kubernetes`.
    package private(set) var endpoints: [PeerAddress]

    package init(
        apiserver: [PeerAddress], podCIDRs: [String], distribution: String = "", pinned: [PeerAddress] = [],
        endpoints: [PeerAddress] = []
    ) {
        self.endpoints = Array(endpoints.prefix(Self.maximumEndpoints))
        self.distribution = WireText.clean(distribution)
        self.pinned = self.distribution.isEmpty ? [] : Array(pinned.prefix(Self.maximumEndpoints))
        self.apiserver = Array(apiserver.prefix(Self.maximumAddresses))
        self.podCIDRs = Array(podCIDRs.prefix(Self.maximumPodCIDRs))
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeAddresses(self.apiserver)
        buffer.writeWireHosts(self.podCIDRs)
        if !self.distribution.isEmpty {
            buffer.writeInteger(Self.distributionTag)
            buffer.writeWireText(self.distribution)
            buffer.writeAddresses(self.pinned)
        }
        guard !self.endpoints.isEmpty else { return }
        buffer.writeInteger(Self.endpointsTag)
        buffer.writeAddresses(self.endpoints)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let apiserver: [PeerAddress] = try buffer.readAddresses("apiserver addresses")
        let podCIDRs: [String] = try buffer.readWireHosts("pod ranges")
        var distribution = ""
        var pinned: [PeerAddress] = []
        var tag: UInt8? = buffer.readInteger()
        if tag == Self.distributionTag {
            distribution = try buffer.readWireText("distribution")
            pinned = try buffer.readAddresses("pinned addresses")
            tag = buffer.readInteger()
        }
        self.init(
            apiserver: apiserver, podCIDRs: podCIDRs, distribution: distribution, pinned: pinned,
            endpoints: tag == Self.endpointsTag ? try buffer.readAddresses("endpoints") : [])
    }
}

/// DEAD: the servers that the sender's cluster has declared dead. It replaces what the sender reported before.
package struct DeadServers: WirePayload, Equatable {
    package static let frameType = FrameType.dead

    package private(set) var names: [String]

    package init(_ names: [String]) { self.names = Array(names.prefix(Limits.peerServers)) }

    package func write(into buffer: inout ByteBuffer) { buffer.writeWireHosts(self.names) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) { self.init(try buffer.readWireHosts("dead servers")) }
}

/// ELSEWHERE: the services that the receiver has announced as unhealthy, but another of the client's servers as healthy. It
/// replaces the client's earlier ELSEWHERE on this link.
package struct HealthyElsewhere: WirePayload, Equatable {
    package static let frameType = FrameType.elsewhere

    package private(set) var names: [String]

    /// Keeps at most as many as a server announces.
    package init(_ names: [String]) { self.names = Array(names.prefix(200)) }

    package func write(into buffer: inout ByteBuffer) { buffer.writeWireHosts(self.names) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) { self.init(try buffer.readWireHosts("services")) }
}

extension ByteBuffer {
    fileprivate mutating func writeAddresses(_ addresses: [PeerAddress]) {
        self.writeInteger(UInt16(addresses.count))
        for address in addresses { address.write(into: &self) }
    }

    fileprivate mutating func readAddresses(_ what: StaticString) throws(WireError) -> [PeerAddress] {
        var addresses: [PeerAddress] = []
        for _ in 0..<(try self.readWireCount(what)) { addresses.append(try PeerAddress(reading: &self)) }
        return addresses
    }

    mutating func writeWireHosts(_ hosts: [String]) {
        self.writeInteger(UInt16(hosts.count))
        for host in hosts { self.writeWireName(host) }
    }

    mutating func readWireHosts(_ what: StaticString) throws(WireError) -> [String] {
        var hosts: [String] = []
        for _ in 0..<(try self.readWireCount(what)) { hosts.append(try self.readWireHost(what)) }
        return hosts
    }
}
