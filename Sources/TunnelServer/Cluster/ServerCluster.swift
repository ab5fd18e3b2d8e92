import ClusterCore
import Daemon
import Identity
import Logging
import NIOCore
import NIOPosix
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// A server's control plane put together: its event loop, its node, its links with the peers.
final class ServerCluster: Sendable {
    /// Where control links are taken.
    let door: NIOLoopBound<any ControlHost>
    let proof: PeerProof
    private let runtime: NIOLoopBound<ClusterRuntime>
    private let effects: ClusterEffects
    private let group: MultiThreadedEventLoopGroup
    private let context: ServerContext
    private let reservations: ReservationWriter

    private init(
        door: NIOLoopBound<any ControlHost>, proof: PeerProof, runtime: NIOLoopBound<ClusterRuntime>, effects: ClusterEffects,
        group: MultiThreadedEventLoopGroup, context: ServerContext, reservations: ReservationWriter
    ) {
        self.door = door
        self.proof = proof
        self.runtime = runtime
        self.effects = effects
        self.group = group
        self.context = context
        self.reservations = reservations
    }

    /// Everything but running: `start` does that.
    /// - Parameters:
    ///   - plan: what the configuration and the disk say.
    ///   - group: of one thread, for the control plane alone.
    static func make(
        _ plan: ClusterPlan, settings: ServerSettings, context: ServerContext, proof: PeerProof,
        group: MultiThreadedEventLoopGroup, orders: ClusterEffects.Orders
    ) async throws -> ServerCluster {
        let control = group.next()
        let cluster = settings.cluster
        let hooks = LeaderHooks(
            onLeader: cluster?.onLeader ?? [], onFollower: cluster?.onFollower ?? [], server: settings.name,
            logger: context.logger)
        let effects = ClusterEffects(
            context: context, hooks: hooks, quiet: plan.configuration.electionTimeout,
            control: control, orders: orders)
        let consumers = ClusterRuntime.Consumers(
            apply: { effects.apply($0) }, sendData: { effects.sendData($0, to: $1) },
            count: { [handle = context.cluster] in handle.set($0) },
            leaderChanged: { [handle = context.cluster] in handle.leaderChanged() })
        let made = try await control.submit {
            let links = ControlLinks(eventLoop: control, logger: context.logger) { proof.dialer(on: control) }
            let runtime = ClusterRuntime(
                configuration: plan.configuration, stored: plan.stored, file: plan.file, links: links, eventLoop: control,
                consumers: consumers, logger: context.logger)
            return (NIOLoopBound(runtime, eventLoop: control), NIOLoopBound<any ControlHost>(links, eventLoop: control))
        }.get()
        context.cluster.connect(made.0)
        let writer = ReservationWriter(file: ReservationFile(directory: settings.stateDirectory), logger: context.logger) {
            [directory = context.directory] in directory.reservations
        }
        var listeners = effects.listeners
        listeners.reservations = { writer.schedule() }
        context.directory.connect(listeners) { [context] in context.cluster.post($0) }
        for (client, record) in plan.reservations { context.directory.merge(record, of: client) }
        return ServerCluster(
            door: made.1, proof: proof, runtime: made.0, effects: effects, group: group, context: context, reservations: writer)
    }

    /// Begins to take part. The mapped ports that are known from the disk are known before this returns.
    func start(_ settings: ServerSettings) async throws {
        let runtime = self.runtime
        let effects = self.effects
        try await runtime.eventLoop.submit {
            effects.begin()
            runtime.value.start()
        }.get()
        self.setPeers(settings)
    }

    /// Dials the peers that the configuration names, this server itself left out. A cluster that is not founded yet is to be theirs.
    /// Called at the start and after each reload, when the rules are in force, so the mapped ports are checked against them too.
    func setPeers(_ settings: ServerSettings) {
        let (runtime, logger) = (self.runtime, self.context.logger)
        runtime.eventLoop.execute {
            runtime.value.links.configure(settings.otherPeers)
            runtime.value.handle(.configured(peers: settings.cluster?.peers.map(\.peerAddress) ?? []))
            let voters = runtime.value.currentView.leadership?.voters.voters.map(\.name)
            guard voters == [settings.name], !settings.otherPeers.isEmpty else { return }
            logger.warning(
                "this server is the only voter of its cluster: naming peers gives them no vote",
                metadata: [
                    "mend": """
                    gotunnelctl cluster add NAME for each; to join another cluster instead, stop this server and move \
                    \(settings.stateDirectory)/cluster.state away
                    """
                ])
        }
        for loop in self.context.loops { loop.eventLoop.execute { loop.value.ports.reviewAll() } }
        if self.context.currentRules.policy.hasUnboundedPorts {
            logger.warning(
                "no range of mapped ports is set: a client may take any free port from 1024 on",
                metadata: ["mend": "server.exposures.ports: [20000-20999]"])
        }
    }

    func hooksToEnd() async { await self.effects.hooks.toEnd() }

    /// Another process of this server goes on within `span`: the peers are told, and the disk is at rest when this returns.
    func pause(within span: Duration) async {
        let (runtime, effects) = (self.runtime, self.effects)
        await withCheckedContinuation { continuation in
            runtime.eventLoop.execute {
                runtime.value.pause(within: span) { continuation.resume() }
                effects.end()
            }
        }
        await self.reservations.close()
        // What was said is on its way; a moment lets it leave.
        try? await Task.sleep(for: .milliseconds(20))
    }

    /// Says good-bye to the peers.
    func stop() async {
        await self.context.cluster.stop()
        self.effects.end()
        await self.reservations.close()
        // The good-byes are on their way; a moment lets them leave.
        try? await Task.sleep(for: .milliseconds(20))
    }

    /// Ends the control plane's loop. To be called when nothing is left that could tell it something: sessions that end do.
    func end() async { try? await self.group.shutdownGracefully() }
}

extension ServerSettings {
    /// The peers to dial: those configured but this server.
    var otherPeers: [PeerAddress] {
        let own = Set(self.clusterAddresses)
        return (self.cluster?.peers ?? []).map(\.peerAddress).filter { !own.contains($0) }
    }
}
