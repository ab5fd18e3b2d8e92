import AdminModel
import NIOCore
import NodeNetwork
import TunnelWire

extension GotunnelClient {
    /// Returns once the device has its stored address. The task keeps it up to date until it is cancelled.
    func startNodeNetwork() async throws -> Task<Void, Never>? {
        let settings = self.settings.withLock { $0 }
        guard let device = self.nodeDevice else {
            NodeDevice.removeLeftovers(stateDirectory: settings.stateDirectory, logger: self.log)
            return nil
        }
        // The links' exemption must know their ports before the routes exist.
        let learned = Self.learnedAddresses(stateDirectory: settings.stateDirectory)
        let bound = try await self.onLoop { worker in
            let packets = ClientPackets(device)
            worker.links.packets = packets
            worker.links.exemptLinks(also: learned)
            packets.update(worker.links.connections)
            return NIOLoopBound((packets: packets, links: worker.links), eventLoop: worker.environment.eventLoop)
        }
        let handler: @Sendable ([Packet]) -> Int? = { packets in
            bound.value.packets.workerSwitch.send(packets)
            return nil
        }
        return await device.start(consumers: [(self.eventLoop, handler)]) {
            bound.eventLoop.execute { bound.value.links.reportDevice() }
        }
    }

    func nodeRows() async throws -> [RouteRow] {
        guard let rows = self.nodeDevice?.rows else { return [] }
        guard try await !self.onLoop({ $0.links.packets?.hasCarrier == true }) else { return rows }
        return rows.map { row in
            guard row.via == "tunnel" else { return row }
            let reason = "no linked server carries packets for this worker; check server.kubernetes.node_network"
            return RouteRow(destination: row.destination, kind: row.kind, via: row.via, state: .offline, reason: reason)
        }
    }
}
