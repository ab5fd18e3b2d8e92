import AdminModel
import Daemon
import NIOCore
import NodeNetwork
import TLSProviders
import TunnelTransport
import TunnelWire

extension GotunnelClient {
    /// Returns once the device has its stored address. The task keeps it up to date until it is cancelled.
    func startNodeNetwork() async throws -> Task<Void, Never>? {
        let settings = self.settings.withLock { $0 }
        let stored: Introductions? = self.introductions.load()
        guard let device = self.nodeDevice else {
            NodeDevice.removeLeftovers(stateDirectory: settings.stateDirectory, logger: self.log)
            self.introductions.save(nil)
            return nil
        }
        // The links' exemption must know their ports before the routes exist.
        let learned = Self.learnedAddresses(stateDirectory: settings.stateDirectory)
        let tls: TLSContext = try .dialer(provider: settings.tlsProvider)
        let bound = try await self.onLoop { [party, introductions, paths, sockets = self.inheritedSockets] worker in
            let packets = ClientPackets(device, environment: worker.links.environment)
            worker.links.packets = packets
            if let port = worker.port {
                let direct = DirectLinks(
                    servers: worker.links, packets: packets, port: port, party: party, tls: tls, file: introductions,
                    metrics: paths)
                worker.links.direct = direct
                worker.pinger = PathPinger(servers: worker.links, direct: direct, workerSwitch: packets.workerSwitch)
                direct.start(with: stored)
            }
            worker.links.exemptEarlierLinks(also: learned)
            packets.update(worker.links.connections)
            worker.routeApiservers(through: packets, inherited: sockets)
            return NIOLoopBound((packets: packets, links: worker.links), eventLoop: worker.environment.eventLoop)
        }
        let handler: @Sendable ([Packet]) -> Int? = { packets in
            bound.value.packets.workerSwitch.send(packets)
            return nil
        }
        return await device.start(consumers: [(self.eventLoop, handler)]) {
            bound.eventLoop.execute {
                bound.value.links.updateLinkMark()
                bound.value.links.reportDevice()
                bound.value.links.direct?.networksChanged()
            }
        }
    }

    /// Nil without the node network.
    func deviceReport() async throws -> DeviceReport? {
        guard let report = self.nodeDevice?.report else { return nil }
        return report.obstructed(by: try await self.onLoop { $0.links.packets?.obstacle })
    }

    func apiservers() async throws -> [ApiserverStatus] {
        try await self.onLoop { $0.interception?.apiservers(on: self.nodeDevice) ?? [] }
    }

    func nodeNetworkStatus() async throws -> NodeNetworkStatus {
        var status: NodeNetworkStatus = try await self.deviceReport()?.status ?? NodeNetworkStatus(.off)
        status.apiservers = try await self.apiservers()
        return status
    }
}

extension ClientLoop {
    fileprivate func routeApiservers(through packets: ClientPackets, inherited: InheritedSockets?) {
        guard let intercept = self.links.settings.kubernetes?.intercept, intercept.includesApiserver else {
            return packets.device.set(apiservers: ApiserverMap())
        }
        let relay = ApiserverRelay(
            port: intercept.port, environment: self.environment, inherited: inherited, forwards: self.forwards,
            logger: self.links.logger)
        let router = ApiserverRouter(links: self.links, device: packets.device, settings: intercept, relay: relay)
        self.apiservers = router
        packets.workerSwitch.apiservers = router
        // Now, because an inherited listener is closed unless it is taken.
        if let assignment = packets.device.assignment { relay.listen(ifIn: packets.device.learned.apiservers, assignment) }
    }
}
