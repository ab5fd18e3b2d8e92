import Intercept
import NIOCore
import TunnelSession
import TunnelTransport
import TunnelWire

/// Moves the node network's packets between the device, workers and peers: the driver of `NodeTable`. Bound to its event loop.
final class PacketSwitch {
    /// A packet for a worker, on its way to the loop that has the worker's session.
    struct Delivery: Sendable {
        var worker: String
        var mayRelay: Bool
    }

    /// One for each event loop.
    var inboxes: [PacketInbox<Delivery>] = []
    private let index: Int
    private let nodes: NodeDirectory
    private let device: NodeDevice
    private let routing: RoutingTable
    private let sessions: SessionTable
    private let peers: PeerPool

    init(
        loop index: Int, nodes: NodeDirectory, device: NodeDevice, routing: RoutingTable, sessions: SessionTable, peers: PeerPool
    ) {
        (self.index, self.nodes, self.device) = (index, nodes, device)
        (self.routing, self.sessions, self.peers) = (routing, sessions, peers)
    }

    func forward(_ packet: Packet, from origin: NodeTable.Origin) {
        switch self.nodes.route(packet, from: origin) {
        case .drop(let reason): PacketMetrics.shared.dropped(reason)
        case .device: self.device.packets.write(packet)
        case .server(let name, let mayUseDevice):
            let peer = self.peers.driver(name)
            let isReady = peer?.path(for: packet, isDirect: true, now: self.sessions.environment.now).isReady == true
            if !isReady, mayUseDevice { return self.device.packets.write(packet) }
            guard let peer else { return PacketMetrics.shared.dropped(.noRoute) }
            peer.send(packet)
        case .worker(let name, let mayRelay):
            let (home, delivery) = (
                Placement.loop(key: Placement.key(client: name), count: max(1, self.inboxes.count)),
                Delivery(worker: name, mayRelay: mayRelay)
            )
            if home == self.index || self.inboxes.isEmpty {
                self.deliver(packet, delivery)
            } else {
                self.inboxes[home].post(packet, delivery)
            }
        }
    }

    /// By the worker's own session, or else through a server that has one.
    func deliver(_ packet: Packet, _ delivery: Delivery) {
        let now = self.sessions.environment.now
        var best = self.sessions.session(named: delivery.worker).flatMap { session in
            session.routing.nodeAddress == nil
                ? nil : (driver: session.driver, path: session.driver.path(for: packet, isDirect: true, now: now))
        }
        if delivery.mayRelay, best?.path.isReady != true {
            for driver in self.routing.packetCarriers(of: delivery.worker).compactMap(self.peers.driver) {
                let path = driver.path(for: packet, isDirect: false, now: now)
                if best.map({ path < $0.path }) ?? true { best = (driver, path) }
            }
        }
        guard let best else { return PacketMetrics.shared.dropped(.noRoute) }
        best.driver.send(packet)
    }
}
