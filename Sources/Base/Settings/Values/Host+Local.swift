import Addresses
import Support

extension Addresses.Host {
    /// The addresses of this machine's interfaces, and its name.
    package static var ofThisMachine: Set<Addresses.Host> {
        Set(IPAddress.ofThisMachine.map(Addresses.Host.address) + [Addresses.Host(MachineName.current)].compactMap(\.self))
    }

    /// Names are not resolved: the rules are built at start and on reload, which must not wait for DNS.
    package func isLocal(among own: Set<Addresses.Host>) -> Bool {
        switch self {
        case .address(let address):
            address.unmapped.isLoopback || address.unmapped.isAny || own.contains(.address(address.unmapped))
        case .name(let name): name == "localhost" || name.hasSuffix(".localhost") || own.contains(self)
        }
    }
}
