import Addresses

/// Guesses where this machine's apiserver is once it no longer answers at its configured address. Pure.
///
/// After `--bind-address=10.0.0.11`, 127.0.0.1:6443 is closed, so the machine's other addresses are tried at that port. A wrong
/// candidate only costs a connection attempt, because the caller takes none without the cluster's certificate.
struct LocalApiserver {
    /// This machine's addresses.
    let own: [IPAddress]
    /// The addresses of all apiservers' endpoints, as far as they are known.
    let endpoints: [IPAddress]

    private static let addressLimit: Int = 16

    func isOwn(_ address: HostPort) -> Bool {
        guard let literal = address.address else { return address.host == .name("localhost") }
        return literal.isLoopback || self.own.contains(literal)
    }

    /// Returns the addresses to try, best first; none if the configured one is on another machine.
    /// - Parameter otherPort: is tried after the configured one.
    func candidates(for configured: HostPort, otherPort: Int? = nil) -> [HostPort] {
        guard self.isOwn(configured) else { return [] }
        let addresses: [IPAddress] = self.endpoints.filter(self.own.contains) + [.loopback] + self.own
        var seen: Set<Host> = []
        let hosts: [Host] = ([configured.host] + addresses.map(Host.address)).filter { seen.insert($0).inserted }
        let ports: [Int] = [configured.port] + [otherPort].compactMap(\.self).filter { $0 != configured.port }
        return ports.flatMap { port in hosts.prefix(Self.addressLimit).compactMap { HostPort(host: $0, port: port) } }
    }
}
