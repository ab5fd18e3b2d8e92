import Intercept
import TunnelSession
import TunnelTransport
import TunnelWire

/// Moves the node network's packets between the device and the sessions. Bound to the event loop.
final class ClientPackets {
    let device: NodeDevice
    private let environment: TransportEnvironment
    private var address: NodeAddress?
    /// The sessions whose servers know this address, each with the addresses of its server's machine.
    private var carriers: [(session: SessionDriver, own: [NodeAddress])] = []

    init(_ device: NodeDevice, environment: TransportEnvironment) {
        (self.device, self.environment, self.address) = (device, environment, device.assignment?.address.ipv4)
    }

    /// Called when a session has ended, or a server has sent NODE_NETWORK.
    func update(_ connections: [ServerConnection]) {
        let reports = connections.compactMap { connection in
            connection.nodeNetwork.flatMap { info in connection.session.map { ($0, info) } }
        }
        if let assignment = NodeReports.merge(reports.map(\.1), into: self.device.assignment) {
            self.device.set(assignment)
            self.address = assignment.address.ipv4
        } else if let problem = reports.map(\.1.problem).first(where: { !$0.isEmpty }) {
            self.device.explainAbsence(problem, isRefused: reports.count == connections.count)
        }
        self.carriers = reports.filter { $1.address != nil && $1.address == self.address }.map { ($0, $1.own) }
        for (session, _) in reports { session.onPacket = { [weak self] in self?.receive($0) } }
    }

    /// For the servers.
    var report: RouteClaims.Device? { self.address.map { .init(address: $0, problem: self.device.problem ?? "") } }

    var hasCarrier: Bool { self.carriers.contains { $0.session.isAttached } }

    func send(_ packet: Packet) {
        let now = self.environment.now
        var best: (session: SessionDriver, path: PacketPath)?
        for (session, own) in self.carriers where !session.isEnded {
            let path = session.path(for: packet, isDirect: own.contains(packet.destination), now: now)
            if best.map({ path < $0.path }) ?? true { best = (session, path) }
        }
        guard let best else { return PacketMetrics.shared.dropped(.noRoute) }
        best.session.send(packet)
    }

    /// The machine forwards packets, so any other destination would open its own network to the servers.
    private func receive(_ packet: Packet) {
        guard packet.destination == self.address else { return PacketMetrics.shared.dropped(.forbidden) }
        self.device.packets.write(packet)
    }
}
