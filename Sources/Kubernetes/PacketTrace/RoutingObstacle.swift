import Addresses
import AdminModel
import Netlink

extension TraceReport.Obstacle {
    /// Asks the kernel why its routing has discarded a packet.
    init(unrouted packet: TraceEvent.Packet, interfaces: [UInt32: Interface]) {
        var flow = Route.Flow(mark: packet.mark)
        if packet.transport == Statement.Transport.tcp.rawValue { flow.tcpPort = packet.destinationPort }
        if packet.transport == Statement.Transport.udp.rawValue { flow.udpPort = packet.destinationPort }
        // A lookup that cannot be made counts as one that has failed.
        guard let onward = try? Route.lookUp(packet.destination, flow) else {
            self.init("there is no route to \(packet.destination)", remedy: "see ip route get \(packet.destination) there")
            return
        }
        guard let input = packet.inputInterface.flatMap({ interfaces[$0] }) else {
            self.init("routing discards it", remedy: "see ip route get \(packet.destination) mark \(packet.mark) there")
            return
        }
        let command = "ip route get \(packet.destination) from \(packet.source) iif \(input.name)"
        flow.source = packet.source
        flow.inputInterface = input.index
        let isRefused: Bool = (try? Route.lookUp(packet.destination, flow)) == nil
        let back: Route? = try? Route.lookUp(packet.source)
        if packet.source.isIPv6 {
            self.init("routing discards it", remedy: "see the sysctl net.ipv6.conf.all.forwarding and \(command) there")
        } else if !onward.isLocal, input.value(of: .forwarding) == 0 {
            self.init(
                "forwarding is off on \(input.name)",
                remedy: "run \"sysctl -w net.ipv4.ip_forward=1\" there, and keep that in /etc/sysctl.d")
        } else if isRefused, back?.isLocal ?? false {
            self.init("its source is also that machine's own address", remedy: "find \(packet.source) in ip address there")
        } else if isRefused, let detour = Self(divertingFrom: packet.source, Route.Flow(), interfaces: interfaces) {
            self.init("rp_filter drops it, because \(detour.cause)", remedy: detour.remedy)
        } else if isRefused, KnownInterface.named(input.name)?.purpose == .overlay, Self.hasOnlyDefaultRoute(to: packet.source) {
            self.init(
                "rp_filter drops it, because the CNI's route to \(packet.source) by \(input.name) is missing",
                remedy: Self.restartOfCNI)
        } else if isRefused, back?.interface != input.index {
            let way: String = back?.interface.flatMap { interfaces[$0] }.map { "leads by \($0.name)" } ?? "is missing"
            // A looser filter would let it in, and the answer would still take the wrong way.
            self.init(
                "rp_filter drops it, because the route back to \(packet.source) \(way)",
                remedy: "correct that route there, so that it leads by \(input.name)")
        } else {
            self.init("routing discards it", remedy: "see \(command) there")
        }
    }

    private static func hasOnlyDefaultRoute(to address: IPAddress) -> Bool {
        // A lookup fails where there is not even that.
        (try? Route.lookUp(address, showsEntry: true))?.destination.length ?? 0 <= 1
    }

    /// Nil unless the default route of another table, as of a VPN's exit node, hides the main table's route to the address.
    init?(divertingFrom address: IPAddress, _ flow: Route.Flow, interfaces: [UInt32: Interface]) {
        func isSpecific(_ route: Route) -> Bool { route.destination.length > 1 }
        // A lookup that fails is no evidence.
        guard let taken = try? Route.lookUp(address, flow, showsEntry: true), taken.table != Route.mainTable, !isSpecific(taken),
            let routes = try? Route.all(in: Route.mainTable, AddressFamily(address), where: { $0.destination.contains(address) }),
            let hidden = routes.filter(isSpecific).max(by: { $0.destination.length < $1.destination.length }),
            let wrong = taken.interface.flatMap({ interfaces[$0]?.name }),
            let right = hidden.interface.flatMap({ interfaces[$0]?.name }), wrong != right
        else { return nil }
        self.init(
            "the default route of table \(taken.table) takes \(address) to \(wrong), and hides the route to \(hidden.destination) "
                + "by \(right)",
            remedy: "exempt the cluster's ranges in the program that owns \(wrong), or as in "
                + "ip route add throw \(hidden.destination) table \(taken.table)")
    }
}
