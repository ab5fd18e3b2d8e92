import Addresses
import Netlink

/// Decides which of a machine's listening ports belong to its host-network pods. Pure.
enum PodPorts {
    /// Each port costs a rule in nftables.
    static let limit: Int = 128
    /// etcd, the controller manager and the scheduler, in a cluster that runs them as ordinary pods.
    private static let controlPlane: Set<Int> = [2_379, 2_380, 2_381, 10_257, 10_259]
    /// A UDP socket from this port on is taken for a client's, which changes with every DNS query. A pod that does serve there,
    /// as WireGuard does at 51820, stays closed until `allow_ports` lists the port.
    static let firstEphemeralPort: Int = 32_768
    static let serverPorts: ClosedRange<Int> = 1...(Self.firstEphemeralPort - 1)
    static let callerPorts: ClosedRange<Int> = Self.firstEphemeralPort...65_535

    /// Sorted.
    /// - Parameter addresses: those at which workers reach the machine.
    static func select(from sockets: [BoundSocket], at addresses: Set<IPAddress>, pods: Set<UInt64>) -> [TransportPort] {
        // A port that a program of the machine has stays closed. Otherwise a pod could open sshd's 0.0.0.0:22 to the workers by
        // listening at that port for IPv6, or at another address.
        let closed: Set<Int> = Self.controlPlane.union(Self.ofMachine(among: sockets, at: addresses, pods: pods))
        let open: [TransportPort] = Self.reachable(sockets, at: addresses).filter {
            !closed.contains($0.port) && ($0.transport == .tcp || $0.port < Self.firstEphemeralPort)
        }.map { TransportPort(transport: $0.transport, number: $0.port) }
        return Array(Set(open).sorted().prefix(Self.limit))
    }

    /// The ports of the machine's own programs.
    private static func ofMachine(among sockets: [BoundSocket], at addresses: Set<IPAddress>, pods: Set<UInt64>) -> Set<Int> {
        Set(Self.reachable(sockets, at: addresses).filter { !pods.contains($0.cgroup) }.map(\.port))
    }

    static func reachable(_ sockets: [BoundSocket], at addresses: Set<IPAddress>) -> [BoundSocket] {
        sockets.filter { $0.address.isAny || addresses.contains($0.address) }
    }
}
