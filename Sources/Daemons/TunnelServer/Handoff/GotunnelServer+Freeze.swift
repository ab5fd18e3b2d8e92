import AdminModel
import Daemon
import Logging
import NIOCore
import Support
import TunnelTransport
import TunnelWire

extension GotunnelServer {
    /// Time for a newly accepted connection to reach a state that can be handed over.
    private static let settleTime = Duration.milliseconds(20)
    /// Time for the CLOSE frames to be sent.
    private static let flushTime = Duration.milliseconds(100)

    /// The records of a handoff that a server understands.
    package static var handoffKinds: Set<HandoffKind> { ServerThaw.kinds }

    package func closeFiles() async {
        async let history: Void = self.fleet.close()
        async let nodes: Void = self.kubernetes.close(within: nil)
        async let assignment: Void? = self.shared.nodeDevice?.closeFile(within: nil)
        await self.cluster.closeFiles(within: nil)
        _ = await (history, nodes, assignment)
    }

    package func freeze(listeners: [HandoffListener], store: StopRequest) async throws -> Handoff {
        // A hook of the next process must not run beside one of this process.
        await self.cluster.hooks.waitUntilIdle()
        // While the listeners still accept: no stream waits for etcd.
        await self.cluster.engine.disconnectFromEtcd()
        await self.shared.nodeDevice?.prepareHandoff()
        let frozenAt = BootTime.nanoseconds
        var listeners = await listeners + self.interception.freeze() + self.freezeEgress()
        let clusterState: [UInt8] = await self.cluster.pause(within: PeerSession.restartWindow)
        self.dialer.post { $0.stop() }
        if let link = await self.listener.freeze() { listeners.append(link) }
        if let metrics = self.metricsListener.freeze() { listeners.append(metrics) }
        listeners += await self.loops.map { $0.ports.freeze() }.flatMap { $0 }
        // Ports inherited for clients that have not come back since the last handoff.
        for (role, socket) in self.shared.inherited?.sockets.takeRest() ?? [:] {
            listeners.append(HandoffListener(role, socket.descriptor, isActivated: socket.isActivated))
        }
        await Task.pause(for: Self.settleTime)
        var frozen = FrozenLoops(loops: await self.loops.map { $0.freeze() })
        await self.shared.nodeDevice?.release()
        let lost = ConnectionLimit.apply(store.room(besides: listeners.count { !$0.isActivated } + 1), to: &frozen)
        let connections = frozen.connections
        for descriptor in connections { ResetOnClose.set(true, descriptor) }
        let header = HandoffHeader(
            program: "gotunnel-server", name: self.shared.name, instance: self.shared.instance, listeners: listeners,
            frozenAt: frozenAt, carried: connections.count, lost: lost)
        let file = try HandoffFile.make()
        var output = HandoffOutput(software: "gotunnel/\(Version.current)") { try file.write($0) }
        try output.append(.header, header)
        try output.append(clusterState: clusterState)
        // Clients first: the next process knows them all before another server asks for one.
        for loop in frozen.loops { try output.append(FrozenLoop(clients: loop.clients)) }
        for loop in frozen.loops {
            try output.append(
                FrozenLoop(inbound: loop.inbound, outbound: loop.outbound, openings: loop.openings, splices: loop.splices))
        }
        try output.finish()
        ConnectionLimit.logResets(lost: lost, kept: connections.count, self.shared.logger)
        await Task.pause(for: Self.flushTime)
        return Handoff(
            file: file, connections: connections, listeners: listeners, carried: connections.count, lost: lost)
    }

    /// An unanswered request cannot be handed over, so pending ones get up to a second to finish while the links are still up.
    private func freezeEgress() async -> [HandoffListener] {
        let listeners = await self.egress.freeze()
        guard !listeners.isEmpty else { return [] }
        let end = ContinuousClock.now + .seconds(1)
        repeat {
            await Task.pause(for: Self.settleTime)
        } while await self.loops.map({ $0.egress.pendingCount > 0 }).contains(true) && ContinuousClock.now < end
        return listeners
    }
}

/// All event loops of a server.
private struct FrozenLoops {
    var loops: [FrozenLoop]
}

extension FrozenLoops: LimitedConnections {
    var all: [FrozenConnection] { self.loops.flatMap { $0.drivers.flatMap(\.connections) + $0.openings + $0.splices } }

    mutating func drop(where isLost: (FrozenSocket) -> Bool) {
        for index in self.loops.indices { self.loops[index].drop(where: isLost) }
    }
}

extension FrozenLoop {
    fileprivate mutating func drop(where isLost: (FrozenSocket) -> Bool) {
        for index in self.clients.indices { self.clients[index].driver.drop(where: isLost) }
        for index in self.inbound.indices { self.inbound[index].driver.drop(where: isLost) }
        for index in self.outbound.indices { self.outbound[index].driver.drop(where: isLost) }
        // Splices come in pairs, so a lost one keeps its slot; the next process then resets the other.
        for index in self.splices.indices {
            guard let socket = self.splices[index].socket, isLost(socket) else { continue }
            self.splices[index].socket = nil
        }
        self.openings.removeAll { $0.socket.map(isLost) ?? true }
    }
}
