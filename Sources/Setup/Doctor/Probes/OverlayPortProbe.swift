import Addresses
import AdminModel
import Netlink
import Provisioning
import Settings

/// The port of a CNI's device, at a public address from which this machine's firewall lets anyone reach it.
struct OpenOverlayPort: Sendable {
    let device: String
    let port: Int
    let interface: String
    let address: IPAddress
}

/// Looks whether the overlay of a controller or an ordinary Node is open to the internet. Its daemon cannot close that port, as a
/// worker's does: the other Nodes need it, even those that join while the daemon is down.
enum OverlayPortProbe {
    /// The rules are read, because no packet can be sent from outside. `FilterTable` knows only those for IPv4.
    static func openPorts(_ roles: [InterfaceStatus], in listing: FirewallListing) -> [OpenOverlayPort] {
        // `NodeNetworkProbe` reports a kernel that cannot be asked.
        guard let interfaces = try? Interface.all(), let addresses = try? MachineNetworks.readAddresses() else { return [] }
        func role(of interface: Interface) -> InterfaceRole? {
            roles.first { $0.name == interface.name }.flatMap { InterfaceRole(rawValue: $0.role) }
        }
        // flannel's device for IPv6 does not listen on IPv4.
        let devices: [Interface] = interfaces.filter {
            (role(of: $0) == .pods || KnownInterface.leadsToPods($0.name)) && !($0.vxlanSource?.isIPv6 ?? false)
        }
        var open: [OpenOverlayPort] = []
        for interface in interfaces where [.outside, .lan].contains(role(of: interface)) {
            let own: [IPAddress] = addresses.filter { $0.interface == interface.index }.map(\.address)
            guard let address = own.filter(\.isPublicIPv4).min(by: { $0.description < $1.description }) else { continue }
            for device in devices {
                guard let port = device.tunnelPort,
                    PlainFirewall.admitsStrangers(toUDPPort: port, at: address, on: interface.name, in: listing)
                else {
                    continue
                }
                open.append(OpenOverlayPort(device: device.name, port: port, interface: interface.name, address: address))
            }
        }
        return open
    }
}
