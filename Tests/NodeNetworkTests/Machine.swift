import Addresses
import Settings

@testable import Netlink
@testable import NodeNetwork

func ip(_ text: String) -> IPAddress {
    guard let address = IPAddress(text) else { preconditionFailure("\(text) is no address") }
    return address
}

/// A range, or one address.
func cidr(_ text: String) -> CIDR { CIDR(text) ?? CIDR(ip(text)) }

func endpoint(_ text: String) -> HostPort {
    guard let endpoint = HostPort(text) else { preconditionFailure("\(text) is no host and port") }
    return endpoint
}

func lanHost(_ range: String, _ port: UInt16) -> LANHost {
    guard let host = LANHost(cidr(range), ports: [PortRange(port...port)]) else {
        preconditionFailure("\(range) cannot be listed")
    }
    return host
}

/// A machine in its cluster. It begins as a worker at home, whose controller has a private InternalIP and a public link port.
struct Machine {
    var input = NodeInput(
        assignment: NodeAssignment(
            .worker(portsByNode: [:]), address: ip("198.19.0.1"), ranges: [NodeNetworkSettings.defaultCIDR],
            nonWorkers: [ip("10.0.0.11"), ip("198.19.255.254")]),
        links: NodeInput.Links(servers: [endpoint("203.0.113.11:17000")]))
    var networks = MachineNetworks()
    var interfaceNames: [UInt32: String] = [:]
    var routes: [MachineFacts.OwnRoute] = []
    var defaultRoute = MachineFacts.DefaultRoute.present
    var linksByDefaultRoute: [IPAddress: DefaultRouteEntry] = [:]
    var linksByVPN = false
    var tunnelDevices: [MachineFacts.TunnelDevice] = []
    var containerBridges: [String] = []
    var ciliumPodRanges: [CIDR] = []
    var connectivity = MachineFacts.Connectivity.online
    var priorities = RulePriorities()

    init(address: String = "192.168.1.10", gateway: String = "192.168.1.1") {
        self.add(address, on: "eth0")
        self.networks.gateways = [ip(gateway)]
        self.route("0.0.0.0/0", via: gateway)
    }

    /// The first of two controllers, by default in an office.
    static func controller(at address: String = "10.0.0.11", gateway: String = "10.0.0.1", peer: String = "10.0.0.12") -> Machine
    {
        var machine = Machine(address: address, gateway: gateway)
        machine.input.links = NodeInput.Links()
        machine.assignment.address = ip("198.19.255.254")
        machine.assignment.nonWorkers = [address, peer, "198.19.255.253", "198.19.255.254"].map(ip)
        machine.assignment.controllers = [address, peer].map(ip)
        machine.assignment.kind = .controller(.init(internalIP: ip(address), fallbacks: [ip(peer)]))
        return machine
    }

    static var ordinaryNode: Machine {
        var machine = Machine(address: "10.0.0.21", gateway: "10.0.0.1")
        machine.assignment.address = ip("10.0.0.21")
        machine.assignment.nonWorkers.append(ip("10.0.0.21"))
        machine.assignment.kind = .ordinaryNode(fallbacks: [ip("10.0.0.11")])
        return machine
    }

    var assignment: NodeAssignment {
        get { self.input.assignment }
        set { self.input.assignment = newValue }
    }

    mutating func dial(_ servers: String..., proxy: String? = nil) {
        self.input.links = NodeInput.Links(servers: Set(servers.map(endpoint)), proxies: proxy.map { [endpoint($0)] } ?? [])
    }

    /// Its servers answer, and the default route leads to them.
    mutating func linkByDefaultRoute(on interface: String = "eth0") {
        let addresses = self.input.links.addresses
        let route = DefaultRouteEntry(table: 254, length: 0, interfaces: [interface], gateways: self.networks.gateways)
        for address in addresses { self.linksByDefaultRoute[address] = route }
        self.input.learned.provenDefaultRoute = self.plan.defaultRoute(provenBy: Set(addresses))
    }

    mutating func add(_ address: String, length: Int = 24, on interface: String) {
        let index = UInt32(self.interfaceNames.count + 2)
        let subnet = CIDR(around: ip(address), length: length)
        self.interfaceNames[index] = interface
        self.networks.addresses.insert(.init(ip(address), subnet: subnet, interface: index))
        self.routes.append(.init(destination: subnet, interfaces: [interface], gateways: []))
    }

    mutating func route(_ destination: String, via gateway: String? = nil, on interface: String = "eth0") {
        self.routes.append(
            .init(destination: cidr(destination), interfaces: [interface], gateways: gateway.map { [ip($0)] } ?? []))
    }

    mutating func addVXLAN(_ name: String, port: Int, source: String? = nil) {
        self.interfaceNames[UInt32(self.interfaceNames.count + 2)] = name
        self.tunnelDevices.append(.init(name: name, traffic: Traffic(.udp, port...port), source: source.map(ip)))
    }

    mutating func give(_ role: InterfaceRole, to patterns: String...) {
        for pattern in patterns { self.input.statedRoles[InterfacePattern(pattern)] = role }
    }

    func facts(_ family: AddressFamily = .ipv4) -> MachineFacts {
        MachineFacts(
            networks: self.networks, interfaceNames: self.interfaceNames,
            routerInterfaces: Set(self.routes.filter(\.destination.isDefault).flatMap(\.interfaces)).sorted(),
            tunnelDevices: self.tunnelDevices, containerBridges: self.containerBridges,
            ciliumPodRanges: self.ciliumPodRanges.filter { AddressFamily($0.network) == family },
            routes: self.routes.filter { AddressFamily($0.destination.network) == family }, defaultRoute: self.defaultRoute,
            defaultSource: self.networks.addresses.first { $0.interface == 2 }?.address,
            linksByDefaultRoute: self.linksByDefaultRoute, linksByVPN: self.linksByVPN, connectivity: self.connectivity,
            otherRules: .init(
                priorities: self.priorities, overlaySources: [], overlayInterfaces: [], rivalForLinkMark: nil,
                hasRivalForDeviceMark: false))
    }

    var state: KernelState { KernelState(self.input, ipv4: self.facts(), ipv6: self.facts(.ipv6)) }
    var plan: NodePlan { self.state.ipv4.plan }
    var list: TunnelList { self.state.ipv4.list }

    func destinations(in table: UInt32) -> [String] {
        self.state.ipv4.routing.routes.filter { $0.table == table }.map(\.destination.description)
    }
}
