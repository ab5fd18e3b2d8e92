import TunnelPackets
import TunnelWire

/// Connects one event loop's `PacketSwitch` with the server's tables and sessions.
struct LoopPacketRoutes: PacketRoutes {
    let nodes: NodeDirectory
    let routing: ClusterMap
    let sessions: SessionTable
    let relay: RelayService

    func route(_ packet: Packet, from origin: PacketSwitch.Origin) -> PacketSwitch.Decision {
        self.nodes.route(packet, from: origin)
    }

    func node(at address: PacketAddress) -> NodeAddress? { self.nodes.node(at: address) }

    func link(toWorker name: String) -> (any PacketLink)? {
        self.sessions.session(named: name).flatMap { $0.routing.nodeAddress == nil ? nil : $0.driver }
    }

    func link(toServer name: ServerName) -> (any PacketLink)? { self.relay.packetSession(with: name) }

    func carriers(of worker: String) -> [ServerName] { self.routing.packetCarriers(of: worker) }
}
