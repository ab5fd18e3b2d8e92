import Addresses

/// Says who can dial addresses of which none is public. A cloud machine shows only its private address, so that is the one that
/// gets advertised by mistake. Pure.
package struct AddressScope {
    package let addresses: [IPAddress]

    /// RFC 6598, as carriers and Tailscale use it.
    private static let shared: CIDR = CIDR(around: IPAddress(ipv4: 0x6440_0000), length: 10)
    private static let remedy: String = "gotunnelctl readdress --advertise PUBLIC-ADDRESS"

    /// Nil if one of them is public, or is a name and so may be.
    package init?(_ advertised: [HostPort]) {
        self.addresses = advertised.compactMap(\.address).filter { address in
            address.isLoopback || address.isPrivate || address.isUniqueLocal || Self.shared.contains(address)
        }
        guard !advertised.isEmpty, self.addresses.count == advertised.count else { return nil }
    }

    /// For the controller that advertises them.
    package var notice: String { "\(self.statement). For workers elsewhere, run:\n\n  \(Self.remedy)" }

    /// For a machine that has reached none of them, and is in none of their subnets.
    package var cause: String {
        "\(self.statement). Unless this machine is meant to be one of those, run \(Self.remedy) on the controller, "
            + "and join with a new invitation"
    }

    private var statement: String {
        guard let address = self.addresses.first(where: { !$0.isLoopback }) else {
            return
                "The controller advertises the loopback address \(self.addresses[0]), which only workers on the same machine can dial"
        }
        return "The controller advertises the private address \(address), which only machines in its network or VPN can dial"
    }
}
