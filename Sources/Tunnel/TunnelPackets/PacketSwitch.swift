import TunnelSession
import TunnelTransport
import TunnelWire

/// What a `PacketSwitch` needs to know of its server.
package protocol PacketRoutes {
    func route(_ packet: Packet, from origin: PacketSwitch.Origin) -> PacketSwitch.Decision
    /// Nil unless this event loop has a session with the worker that may carry packets.
    func link(toWorker name: String) -> (any PacketLink)?
    func link(toServer name: ServerName) -> (any PacketLink)?
    /// The servers that can deliver packets to the worker now.
    func carriers(of worker: String) -> [ServerName]
}

/// Moves a server's packets between its device, workers and peers. Bound to its event loop.
package final class PacketSwitch {
    package enum Origin: Equatable, Sendable {
        case device
        /// With its address.
        case worker(NodeAddress)
        case peer
    }

    package enum Decision: Equatable, Sendable {
        case device
        case worker(String, mayRelay: Bool, orDevice: Bool = false)
        case server(ServerName, orDevice: Bool)
        case drop(PacketDrop)
    }

    /// One for each event loop.
    package var inboxes: [PacketInbox] = []
    private let index: Int
    private let routes: any PacketRoutes
    private let device: any PacketSink

    package init(loop index: Int, routes: any PacketRoutes, device: any PacketSink) {
        self.index = index
        self.routes = routes
        self.device = device
    }

    /// Returns the other event loop that all of them had to be passed to, if there is one.
    @discardableResult
    package func forward(_ packets: [Packet], from origin: Origin) -> Int? {
        var common: Int?
        packets.forEachRun { first, run, isLast in
            let loop: Int = self.forward(run, by: self.routes.route(first, from: origin), isLast: isLast)
            common = common ?? loop == loop ? loop : self.index
        }
        return common == self.index ? nil : common
    }

    /// Returns the event loop that handles them.
    private func forward(_ run: ArraySlice<Packet>, by decision: Decision, isLast: Bool) -> Int {
        switch decision {
        case .drop(let reason): PacketMetrics.shared.dropped(reason, run.count)
        case .device: self.device.write(run)
        case .server(let name, let mayUseDevice):
            var choice = LinkChoice(for: run[run.startIndex])
            choice.offer(self.routes.link(toServer: name), isDirect: true)
            if !choice.isReady, mayUseDevice { self.device.write(run) } else { choice.send(run, isLast: isLast) }
        case .worker(let name, let mayRelay, let mayUseDevice):
            let home: Int = Placement.loop(key: Placement.key(client: name), count: self.inboxes.count)
            let delivery = PacketInbox.Delivery(worker: name, mayRelay: mayRelay, mayUseDevice: mayUseDevice)
            guard home == self.index || self.inboxes.isEmpty else {
                self.inboxes[home].post(run, delivery)
                return home
            }
            self.deliver(run, delivery, isLast: isLast)
        }
        return self.index
    }

    /// By the worker's own session, or else through a server that has one.
    package func deliver(_ run: ArraySlice<Packet>, _ delivery: PacketInbox.Delivery, isLast: Bool) {
        guard let first = run.first else { return }
        var choice = LinkChoice(for: first)
        choice.offer(self.routes.link(toWorker: delivery.worker), isDirect: true)
        if delivery.mayRelay, !choice.isReady {
            for server in self.routes.carriers(of: delivery.worker) {
                choice.offer(self.routes.link(toServer: server), isDirect: false)
            }
        }
        if !choice.isLinked, delivery.mayUseDevice { self.device.write(run) } else { choice.send(run, isLast: isLast) }
    }
}
