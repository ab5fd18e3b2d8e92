import TunnelTransport
import TunnelWire

/// Moves a worker's packets between its device and its sessions. Bound to the event loop.
package final class WorkerSwitch {
    /// A scan of `node_cidr` must not fill the memory.
    private static let trafficLimit: Int = 1_024

    package var address: NodeAddress?
    /// Nil unless the cluster is dual stack.
    package var ipv6Address: IPv6Address?
    /// By its IPv6 InternalIP, each Node that is no worker.
    package var ipv6Hosts: [IPv6Address: NodeAddress] = [:]
    /// The sessions whose servers know that address, each with the addresses of its server's machine.
    package var carriers: [(link: any PacketLink, own: [NodeAddress])] = []
    /// By the other worker's address.
    package var directLinks: [NodeAddress: any PacketLink] = [:]
    /// Called for the first packet since `takeTraffic`. Without it, nothing is counted.
    package var onTraffic: (() -> Void)?
    /// Sees the packets that go to the device.
    package var monitor: ((Packet) -> Void)?
    private var traffic: [NodeAddress: Int] = [:]
    private let device: any PacketSink

    package init(device: any PacketSink) { self.device = device }

    /// The packets to and from each address since the last call, except those of the linked servers' machines.
    package func takeTraffic() -> [NodeAddress: Int] { exchange(&self.traffic, with: [:]) }

    package func send(_ packets: [Packet]) {
        packets.forEachRun { first, run, isLast in
            guard let node = first.destination.node(among: self.ipv6Hosts) else {
                return PacketMetrics.shared.dropped(.noRoute, run.count)
            }
            self.count(run.count, for: node)
            self.choice(for: first, to: node).send(run, isLast: isLast)
        }
    }

    /// The link that the packet would take now.
    package func link(for packet: Packet) -> (any PacketLink)? {
        packet.destination.node(among: self.ipv6Hosts).flatMap { self.choice(for: packet, to: $0).link }
    }

    private func choice(for packet: Packet, to node: NodeAddress) -> LinkChoice {
        var choice = LinkChoice(for: packet)
        choice.offer(self.directLinks[node], isDirect: true)
        if choice.isReady { return choice }
        for (link, own) in self.carriers { choice.offer(link, isDirect: own.contains(node)) }
        return choice
    }

    /// - Parameter worker: the other end of a direct link, which may send only from its own addresses; nil for a server.
    package func receive(_ packets: [Packet], from worker: NodeAddress? = nil) {
        packets.forEachRun { first, run, _ in
            let sender: NodeAddress? = first.source.node(among: self.ipv6Hosts)
            // The machine forwards packets, so any other destination would open its own network to the sender.
            guard self.isOwn(first.destination), worker == nil || sender == worker else {
                return PacketMetrics.shared.dropped(.forbidden, run.count)
            }
            if let sender { self.count(run.count, for: sender) }
            if let monitor { run.forEach(monitor) }
            self.device.write(run)
        }
    }

    private func isOwn(_ destination: PacketAddress) -> Bool {
        switch destination {
        case .ipv4(let address): address == self.address
        case .ipv6(let address): address == self.ipv6Address
        }
    }

    private func count(_ packets: Int, for address: NodeAddress) {
        guard let onTraffic, self.traffic.count < Self.trafficLimit, !self.carriers.contains(where: { $0.own.contains(address) })
        else { return }
        if self.traffic.isEmpty { onTraffic() }
        self.traffic[address, default: 0] += packets
    }
}
