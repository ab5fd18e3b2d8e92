import Netlink
import Support

/// At the default `accept_ra=1`, the kernel ignores IPv6 router advertisements once the machine forwards, as a Node must.
///
/// NetworkManager and systemd-networkd read them by themselves and set `accept_ra=0`, so their machines are not affected.
package enum RouterAdvertisements {
    /// Has a warning for each interface that would lose its default route.
    package static var warnings: [String] {
        // A kernel that cannot list IPv6 routes has none to lose.
        guard let routes = try? Route.all(in: Route.mainTable, .ipv6, where: { $0.isAdvertised && $0.destination.length == 0 }),
            let interfaces = try? Interface.all()
        else { return [] }
        let uplinks = Set(routes.flatMap(\.exits))
        return interfaces.filter { uplinks.contains($0.index) }.map(\.name)
            .filter { SmallFile.text(at: "/proc/sys/net/ipv6/conf/\($0)/accept_ra") == "1\n" }
            .map(Self.warning)
    }

    private static func warning(about interface: String) -> String {
        // sysctl(8) writes the dot of a VLAN's name as a slash.
        let setting: String = "net.ipv6.conf.\(interface.replacing(".", with: "/")).accept_ra=2"
        return "The IPv6 default route of \(interface) comes from router advertisements, which the kernel ignores at accept_ra=1 "
            + "once IPv6 forwarding is on, as Kubernetes or its CNI may need it. To keep that route, first run "
            + "sysctl -w \(setting), and add that setting to a file in /etc/sysctl.d."
    }
}
