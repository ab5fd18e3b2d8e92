import Addresses

/// The kubelet process in this network namespace. Unlike its files, it shows which flags are in effect.
package struct RunningKubelet: Sendable, Equatable {
    /// The IPv4 address in its `--node-ip`.
    package let nodeIP: IPAddress?
    package let nodeIPv6: IPAddress?

    /// Nil for the command line of another program.
    package init?(command: [String]) {
        guard command.first?.split(separator: "/").last == "kubelet" else { return nil }
        let words = command.flatMap { $0.split(separator: "=", maxSplits: 1) }
        let value = words.lastIndex { $0 == "--node-ip" || $0 == "--node_ip" }.flatMap { words.dropFirst($0 + 1).first }
        let addresses: [IPAddress] = value?.split(separator: ",").compactMap { IPAddress(String($0)) } ?? []
        nodeIP = addresses.first { !$0.isIPv6 }
        nodeIPv6 = addresses.first(where: \.isIPv6)
    }

    package func uses(_ addresses: NodeIP) -> Bool { nodeIP == addresses.ipv4 && (addresses.ipv6 ?? nodeIPv6) == nodeIPv6 }

    package static func find() -> RunningKubelet? {
        RunningProcess.all.lazy.compactMap { RunningKubelet(command: $0.command) }.first
    }
}

/// The value of `--node-ip` that a worker's kubelet needs. IPv4 comes first, because the apiserver dials the first address.
package struct NodeIP: Sendable, Equatable, CustomStringConvertible {
    package let ipv4: IPAddress
    /// Nil unless the cluster is dual stack and the machine has IPv6.
    package let ipv6: IPAddress?

    /// Nil without an IPv4 address.
    package init?(_ addresses: [IPAddress]) {
        guard let ipv4 = addresses.first(where: { !$0.isIPv6 }) else { return nil }
        self.ipv4 = ipv4
        self.ipv6 = addresses.first(where: \.isIPv6)
    }

    package init(ipv4: IPAddress) {
        self.ipv4 = ipv4
        self.ipv6 = nil
    }

    package var ipv4Only: NodeIP { NodeIP(ipv4: self.ipv4) }

    package var description: String { self.ipv6.map { "\(self.ipv4),\($0)" } ?? "\(self.ipv4)" }
}
