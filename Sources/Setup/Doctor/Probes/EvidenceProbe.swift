import Addresses
import NIOCore
import Netlink
import Settings
import TunnelTransport

/// Looks below a connection that has failed: at this machine's addresses, its routes, its DNAT, and the path.
struct EvidenceProbe {
    let uplink: Uplink
    let timeout: Duration

    /// Looks up the route to a documentation address (RFC 5737, RFC 3849) in each family, without sending anything.
    var hasDefaultRoute: Bool {
        // Without netlink, nothing is said about the routes.
        guard let own = try? MachineNetworks.readForeign().addresses.map(\.address.description) else { return true }
        let outside: [SocketAddress] = ["203.0.113.254", "2001:db8:ffff::1"].compactMap {
            try? SocketAddress(ipAddress: $0, port: 9)
        }
        return outside.contains { own.contains(self.uplink.source(toward: $0)?.ipAddress ?? "") }
    }

    /// - Parameter isOwn: the address is meant to lead to this machine.
    func evidence(for endpoint: ServerFacts.Endpoint, isOwn: Bool) async -> ServerFacts.Evidence? {
        guard let address = endpoint.address.address, let first = FirstPacket(to: endpoint.address, by: self.uplink) else {
            return nil
        }
        // Without netlink, nothing is said about the addresses.
        let own: [IPAddress]? = try? MachineNetworks.readForeign().addresses.map(\.address)
        // Routers, VPNs and container engines give unique local addresses to machines that have no IPv6 on the internet.
        let suitable: [IPAddress]? = own?.filter {
            $0.isRoutable && $0.isIPv6 == address.isIPv6 && (address.isUniqueLocal || !$0.isUniqueLocal)
        }
        let lacksFamily: Bool = suitable?.isEmpty ?? false
        guard case .sent(let source, let destination) = first else { return lacksFamily ? .noAddress : .noRoute }
        // The device has a route of last resort, which gives a packet the node address as its source.
        if let own, !own.contains(source), !source.isLoopback, !source.isAny { return lacksFamily ? .noAddress : .noRoute }
        if let destination, destination != endpoint.address { return .translated(to: destination) }
        if !isOwn, endpoint.isSilent, !address.isLoopback, let interface = Self.interface(with: address) {
            return .ownAddress(interface: interface)
        }
        guard case .unreachable = endpoint.outcome else { return nil }
        let answers: Bool = await PathProbe(timeout: self.timeout).answersEveryEcho(address, by: self.uplink, from: source)
        return answers ? .answersPing : self.deadEnd(for: address, port: endpoint.address.port, from: source)
    }

    /// Asks the kernel which way a link leaves. dhcpcd gives a pod's veth a default route, and Docker's networks may hide a LAN.
    private func deadEnd(for address: IPAddress, port: Int, from source: IPAddress) -> ServerFacts.Evidence? {
        var flow = Route.Flow(source: self.uplink.address == nil ? nil : source, mark: self.uplink.mark)
        flow.tcpPort = port
        // Without netlink, nothing is said about the routes.
        guard self.uplink.interface == nil, let route = try? Route.lookUp(address, flow, showsEntry: true), !route.isLocal,
            let interfaces = try? Interface.all(), let exit = interfaces.first(where: { $0.index == route.interface })
        else { return nil }
        // A machine that is itself a container has a veth too, but that is no bridge's port.
        let isBridgePort: Bool = exit.kind == "veth" && exit.master != nil
        let hasNoLease: Bool = !source.isRoutable && address.isRoutable
        guard isBridgePort || hasNoLease || KnownInterface.named(exit.name) != nil else { return nil }
        return .swallowed(route: route.destination, interface: exit.name)
    }

    /// Without netlink, nothing is said about the addresses.
    private static func interface(with address: IPAddress) -> String? {
        guard let index = (try? MachineNetworks.readAddresses())?.first(where: { $0.address == address })?.interface else {
            return nil
        }
        return (try? Interface.all())?.first { $0.index == index }?.name
    }
}
