import AdminModel
import Daemon
import Logging
import NIOCore
import Support
import TunnelTransport
import TunnelWire

extension GotunnelServer {
    /// What was accepted a moment ago becomes a stream, or something that can be handed over.
    private static let settling = Duration.milliseconds(20)
    /// How long the good-byes of links may take to leave.
    private static let closeFrame = Duration.milliseconds(100)

    /// The records of a handoff that a server understands.
    package static var handoffKinds: Set<HandoffKind> { ServerThaw.kinds }

    package func drain() async {
        self.leave()
        _ = await self.drain(wait: true)
    }

    package func freeze(listeners: [HandoffListener], store: StopRequest) async throws -> Handoff {
        // One of the next process would run beside it.
        await self.hooksToEnd()
        let frozenAt = BootTime.nanoseconds
        var listeners = await listeners + self.freezeEgress()
        await self.pauseCluster(within: PeerSession.restartWindow)
        if let link = await self.freezeListener() { listeners.append(link) }
        listeners += await self.eachLoop { $0.freezePorts() }.flatMap { $0 }
        // Those of clients that have not come back since the last time.
        for (role, socket) in self.context.inherited?.sockets.takeRest() ?? [:] {
            listeners.append(HandoffListener(role, socket.descriptor, isActivated: socket.isActivated))
        }
        try? await Task.sleep(for: Self.settling)
        var frozen = FrozenLoops(loops: await self.eachLoop { $0.freeze() })
        let lost = ConnectionLimit.apply(store.room(besides: listeners.count { !$0.isActivated } + 1), to: &frozen)
        let connections = frozen.connections
        for descriptor in connections { ResetOnClose.set(true, descriptor) }
        let header = HandoffHeader(
            program: "gotunnel-server", name: self.context.name, instance: self.context.instance, listeners: listeners,
            frozenAt: frozenAt, carried: connections.count, lost: lost)
        let file = try HandoffFile.make()
        var output = HandoffOutput(software: "gotunnel/\(Version.current)") { try file.write($0) }
        try output.append(.header, header)
        // Clients first: the next process knows them all before another server asks for one.
        for loop in frozen.loops { try output.append(FrozenLoop(clients: loop.clients)) }
        for loop in frozen.loops {
            try output.append(
                FrozenLoop(inbound: loop.inbound, lanes: loop.lanes, openings: loop.openings, splices: loop.splices))
        }
        try output.finish()
        ConnectionLimit.complain(lost: lost, kept: connections.count, self.context.logger)
        try? await Task.sleep(for: Self.closeFrame)
        return Handoff(
            file: file, connections: connections, listeners: listeners, carried: connections.count, lost: lost)
    }

    /// A request that is not answered yet cannot be handed over, so those under way get a moment to finish, and links stay up for it.
    private func freezeEgress() async -> [HandoffListener] {
        let listeners = await self.egress.freeze()
        guard !listeners.isEmpty else { return [] }
        let end = ContinuousClock.now + .seconds(1)
        repeat {
            try? await Task.sleep(for: Self.settling)
        } while await self.eachLoop({ $0.egress.pendingCount > 0 }).contains(true) && ContinuousClock.now < end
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
        for index in self.lanes.indices { self.lanes[index].driver.drop(where: isLost) }
        // They come in pairs, so one that is lost keeps its place; the next process then resets the other.
        for index in self.splices.indices where self.splices[index].socket.map(isLost) == true {
            self.splices[index].socket = nil
        }
        self.openings.removeAll { $0.socket.map(isLost) ?? true }
    }
}
