import Addresses
import Enrolment
import Intercept
import Kubernetes
import TunnelSession
import TunnelWire

/// Which machine has which address in the node network, as one server sees it, and where a packet goes. Pure.
struct NodeTable: Sendable {
    enum Owner: Sendable, Equatable {
        case own
        case worker(String)
        /// - Parameter isOnLAN: it is the server's InternalIP, which the kernel can also reach without that server.
        case server(ServerName, isOnLAN: Bool)
        /// An untunnelled Node without a server.
        case host
    }

    enum Origin: Equatable {
        case device
        /// With its address.
        case worker(NodeAddress)
        case peer
    }

    enum Decision: Equatable {
        case device
        case worker(String, mayRelay: Bool)
        case server(ServerName, orDevice: Bool)
        case drop(PacketDrop)
    }

    /// What a table is made of.
    struct Input {
        var name: ServerName
        var range: CIDR
        var addresses: [AddressHolder: NodeAddressRecord]
        /// The other servers that carry packets now, with their InternalIP if they have one.
        var peers: [ServerName: IPAddress?] = [:]
        /// Nil until they are loaded.
        var nodes: [Node]?
        var tunnelled: Set<String> = []
        var internalIP: IPAddress?
    }

    private(set) var owners: [NodeAddress: Owner] = [:]
    private(set) var workers: [String: NodeAddress] = [:]
    /// Without a client's address.
    private(set) var info = NodeNetworkInfo()
    /// Nil until this server has an address.
    private(set) var assignment: NodeAssignment?

    init() {}

    init(_ input: Input) {
        var ranges = [input.range]
        for (holder, record) in input.addresses where record.released == nil {
            guard let address = record.address.ipv4 else { continue }
            if !input.range.contains(record.address) { ranges.append(CIDR(record.address)) }
            switch holder {
            case .worker(let name): (self.owners[address], self.workers[name]) = (.worker(name), address)
            case .server(let name): self.owners[address] = name == input.name ? .own : .server(name, isOnLAN: false)
            }
        }
        self.addHosts(input)
        ranges.sort { ($0.length, $0.network.ipv4 ?? 0) < ($1.length, $1.network.ipv4 ?? 0) }
        let hosts = self.owners.filter { if case .worker = $0.value { false } else { true } }.keys.sorted()
        self.info = NodeNetworkInfo(
            isComplete: input.nodes != nil, ranges: ranges.map { .init(network: $0.network.ipv4 ?? 0, length: UInt8($0.length)) },
            hosts: hosts, own: hosts.filter { self.owners[$0] == .own })
        self.assignment = input.addresses[.server(input.name)].map {
            NodeAssignment(address: $0.address, ranges: ranges, hosts: hosts.map(IPAddress.init(ipv4:)))
        }
        self.assignment?.internalIP = input.internalIP
        // In a ring, so that a packet finds the server that is left if two are down.
        let peers = input.peers.sorted { ($0.key < input.name ? 1 : 0, $0.key) < ($1.key < input.name ? 1 : 0, $1.key) }
        self.assignment?.fallbacks = peers.compactMap(\.value)
    }

    /// A worker's kubelet can report any address, so only the InternalIPs of untunnelled Nodes count, and only outside the range.
    private mutating func addHosts(_ input: Input) {
        func add(_ address: IPAddress?, _ owner: Owner) {
            guard let address, address.isRoutable, !input.range.contains(address), let number = address.ipv4 else { return }
            if self.owners[number] == nil { self.owners[number] = owner }
        }
        add(input.internalIP, .own)
        for (name, address) in input.peers { add(address, .server(name, isOnLAN: true)) }
        for node in input.nodes ?? [] {
            let isWorker = input.tunnelled.contains(node.name) || input.addresses[.worker(node.name)] != nil
            if node.isControlPlane || !isWorker { add(node.internalIPv4, .host) }
        }
    }

    func route(_ packet: Packet, from origin: Origin) -> Decision {
        if case .worker(let address) = origin, packet.source != address { return .drop(.forbidden) }
        // This server may know of a revocation that the peer does not.
        if origin == .peer, self.owners[packet.source] == nil { return .drop(.forbidden) }
        switch (self.owners[packet.destination], origin) {
        case (.worker(let name)?, _): return .worker(name, mayRelay: origin != .peer)
        case (.own?, .worker), (.own?, .peer), (.host?, .worker): return .device
        case (.server(let name, let isOnLAN)?, .worker): return .server(name, orDevice: isOnLAN)
        case (.server(let name, isOnLAN: false)?, .device): return .server(name, orDevice: false)
        case (nil, .worker): return .drop(.forbidden)
        default: return .drop(.noRoute)
        }
    }
}
