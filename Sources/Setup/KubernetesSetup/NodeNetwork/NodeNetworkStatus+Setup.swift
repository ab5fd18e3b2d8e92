import Addresses
import AdminModel
import Provisioning

/// What setup and `doctor` need of a daemon's node network, as addresses. Pure.
extension NodeNetworkStatus {
    /// Nil while the device is down. Until the state is `up`, it may be only the stored one.
    package var nodeIP: NodeIP? { NodeIP([self.address, self.ipv6Address].compactMap { $0.flatMap { IPAddress($0) } }) }

    /// Nil until a server has confirmed it.
    var confirmedIP: NodeIP? { self.state == .up ? self.nodeIP : nil }

    /// On a worker: the IPv4 range that has its node address.
    var ownRange: CIDR? {
        guard let address = self.confirmedIP else { return nil }
        return self.ranges.compactMap { CIDR($0) }.first { $0.contains(address.ipv4) }
    }

    /// On a worker: the IPv4 addresses of the Nodes that are not workers.
    private var nonWorkers: [IPAddress] { self.nodes.compactMap { IPAddress($0) }.filter { !$0.isIPv6 } }

    /// On a worker: every address of the apiserver.
    var apiserverAddresses: [HostPort] { self.apiservers.compactMap { HostPort($0.addr) } }

    /// On a worker: the apiservers' addresses that the device also carries, as an agent needs for the other ports.
    var controllerApiservers: [HostPort] {
        let nonWorkers: [IPAddress] = self.nonWorkers
        return self.apiserverAddresses.filter { $0.address.map(nonWorkers.contains) ?? false }
    }

    var apiserver: HostPort? {
        self.controllerApiservers.first
            ?? (self.nonWorkers.count == 1 ? HostPort(host: .address(self.nonWorkers[0]), port: 6_443) : nil)
    }

    /// On a worker: where an agent that is installed as the manual says looks for the apiserver. That of k3s or RKE2 needs the
    /// controllers' own addresses, which are not intercepted.
    func apiserversForAgent(endpointHost: String?) -> [HostPort] {
        let pinned: [HostPort] = self.apiservers.filter { $0.way == .tunnel }.compactMap { HostPort($0.addr) }
        let all: [HostPort] = self.apiserverAddresses
        return [pinned, all.filter { "\($0.host)" == endpointHost }].first { !$0.isEmpty } ?? all
    }

    /// What the device hides on this machine, and what it cannot reach.
    /// - Parameters:
    ///   - others: on a server, the addresses of the other machines.
    ///   - awaitsControllers: whether the other controllers are only now being invited, so that their absence is no news.
    func setupWarnings(others: [NodeAddressStatus], awaitsControllers: Bool) -> [String] {
        let kinds: [NodeNetworkProblem.Kind] = [.sideEffect, .outOfReach, .strayNode] + (awaitsControllers ? [] : [.noServer])
        return (self.problems + others.compactMap(\.problem)).filter { kinds.contains($0.kind) }.map(\.text)
    }
}
