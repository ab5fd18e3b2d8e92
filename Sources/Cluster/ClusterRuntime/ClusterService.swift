import ClusterAPI
import ClusterCore
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TunnelTransport
import TunnelWire

/// The control plane, on a thread of its own: gossip among the servers, and consensus by Raft among them or through etcd. One
/// object runs both engines, because a running cluster can migrate between them.
package final class ClusterService: ClusterEngine {
    /// Accepts the control links that peers dial.
    package let controlReceiver: NIOLoopBound<any ControlLinkReceiver>
    private let runtime: NIOLoopBound<ClusterRuntime>
    private let group: MultiThreadedEventLoopGroup
    private let latest = Mutex(ClusterStatistics())

    /// Nothing runs before `start`.
    package init(
        _ configuration: ClusterConfiguration, stored: StoredState?, file: ClusterFile, proof: PeerProof, logger: Logger
    ) async throws {
        self.group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = self.group.next()
        (self.runtime, self.controlReceiver) = try await loop.submit {
            let links = ControlLinks(eventLoop: loop, proof: proof, logger: logger)
            let runtime = ClusterRuntime(
                configuration: configuration, stored: stored, file: file, links: links, eventLoop: loop, logger: logger)
            return (NIOLoopBound(runtime, eventLoop: loop), NIOLoopBound<any ControlLinkReceiver>(links, eventLoop: loop))
        }.get()
        self.run { $0.onStatistics = { statistics in self.latest.withLock { $0 = statistics } } }
    }

    package var eventLoop: any EventLoop { self.runtime.eventLoop }

    private func run(_ body: @escaping @Sendable (ClusterRuntime) -> Void) {
        self.eventLoop.execute { body(self.runtime.value) }
    }

    // MARK: Lifecycle

    /// Must be called before the first `post`. `handler` runs on `eventLoop`.
    package func onUpdate(_ handler: @escaping @Sendable (ClusterUpdate) -> Void) { self.run { $0.onUpdate = handler } }

    /// The port assignments that are on disk have been reported when this returns.
    package func start() async throws { try await self.eventLoop.submit { self.runtime.value.start() }.get() }

    /// - Parameter peers: as configured; they bootstrap the cluster if there is none yet.
    package func configure(peers: [PeerAddress]) { self.run { $0.handle(.configured(peers: peers)) } }

    /// Sets the addresses that are dialled besides those of the members.
    package func dial(_ addresses: [PeerAddress]) { self.run { $0.links.configure(addresses) } }

    package func configure(engine: EngineKind) { self.run { $0.handle(.configuredEngine(engine)) } }

    /// - Parameter connect: makes the connection that replaces the current one; runs on `eventLoop`.
    package func useEtcd(_ connect: @escaping @Sendable () -> (any EtcdConnection)?) { self.run { $0.use(connect()) } }

    /// Gives up the leadership, and returns when etcd has deleted the key or has had a moment to do so.
    package func disconnectFromEtcd() async {
        await withCheckedContinuation { continuation in self.run { $0.use(nil) { continuation.resume() } } }
    }

    /// Tells the peers to expect a new process within `span`. Returns the state for it, which the disk may lack.
    package func pause(within span: Duration) async -> StoredState {
        await withCheckedContinuation { continuation in self.run { continuation.resume(returning: $0.pause(within: span)) } }
    }

    /// Returns when the writes so far have ended. There are no later ones, so the server no longer votes.
    package func closeFile() async {
        await withCheckedContinuation { continuation in self.run { $0.closeFile { continuation.resume() } } }
    }

    /// Tells the peers that this server leaves.
    package func stop() async {
        await withCheckedContinuation { continuation in self.run { $0.stop { continuation.resume() } } }
    }

    /// Call after `stop` or `pause`. Returns when the peers have got the last messages, or have had a moment to do so.
    package func waitUntilLinksAreClosed() async {
        await withCheckedContinuation { continuation in self.run { $0.links.whenClosed { continuation.resume() } } }
    }

    /// Ends the thread. Call it after the data plane has ended: closing sessions still post inputs.
    package func shutDown() async {
        // The process exits next, whatever the outcome.
        try? await self.group.shutdownGracefully()
    }

    /// Runs `body` on the thread that writes the state, before any later write.
    package func onDiskThread(_ body: @escaping @Sendable () -> Void) { self.run { $0.whenDiskIsIdle(body) } }

    // MARK: ClusterEngine

    package func post(_ input: ClusterInput) { self.run { $0.handle(input) } }

    package func administer(_ command: ClusterCommand) async throws -> RequestOutcome {
        try await self.ask { .administer(id: $0, command) }
    }

    package func requestDrainTurn() async throws { _ = try await self.ask { .requestDrain(id: $0) } }

    private func ask(_ event: @escaping @Sendable (_ id: UInt64) -> ClusterEvent) async throws -> RequestOutcome {
        try await self.eventLoop.flatSubmit { self.runtime.value.ask(event) }.get()
    }

    package func view() async -> ClusterView {
        // `submit` fails only after the event loop has ended.
        (try? await self.eventLoop.submit { self.runtime.value.view }.get()) ?? ClusterView()
    }

    package func view(within timeout: Duration, until isDone: @escaping @Sendable (ClusterView) -> Bool) async -> ClusterView {
        let deadline: ContinuousClock.Instant = .now + timeout
        @Sendable func check(_ runtime: ClusterRuntime, _ continuation: CheckedContinuation<ClusterView, Never>) {
            let view: ClusterView = runtime.view
            guard !isDone(view), .now < deadline else {
                continuation.resume(returning: view)
                return
            }
            runtime.signal.wait(since: runtime.signal.version, timeout: deadline - .now, on: self.eventLoop) {
                check(runtime, continuation)
            }
        }
        return await withCheckedContinuation { continuation in self.run { check($0, continuation) } }
    }

    package var statistics: ClusterStatistics { self.latest.withLock { $0 } }
}
