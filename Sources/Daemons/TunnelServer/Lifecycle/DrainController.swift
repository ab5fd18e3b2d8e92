import AdminModel
import ClusterAPI
import Daemon
import Logging
import Settings
import Support
import Synchronization
import Systemd
import TunnelTransport
import TunnelWire

/// Drains the server, and cancels a drain.
final class DrainController: Sendable {
    /// What follows a drain that cannot be cancelled.
    enum Exit {
        case shutdown
        /// To a program that cannot take the sessions over.
        case upgrade
    }

    private struct State {
        var exits: Set<Exit> = []
        /// Yields the number of streams left.
        var drain: Task<Int, Never>?
        /// Counts cancellations, so that a drain notices its own.
        var generation = 0
    }

    private static let pollInterval = Duration.milliseconds(50)

    private let settings: Live<ServerSettings>
    private let admission: Admission
    private let cluster: any ClusterEngine
    private let directory: ClusterDirectory
    private let announcer: Announcer
    private let loops: PerLoop<ServerLoop>
    private let logger: Logger
    private let state = Mutex(State())

    init(
        settings: Live<ServerSettings>, admission: Admission, cluster: any ClusterEngine, directory: ClusterDirectory,
        announcer: Announcer, loops: PerLoop<ServerLoop>, logger: Logger
    ) {
        self.settings = settings
        self.admission = admission
        self.cluster = cluster
        self.directory = directory
        self.announcer = announcer
        self.loops = loops
        self.logger = logger
    }

    func isExiting(by exit: Exit) -> Bool { self.state.withLock { $0.exits.contains(exit) } }

    /// The apiserver has no other way out than this server's egress, so only the end of the process drains that.
    private var drainsEgress: Bool { self.state.withLock { !$0.exits.isEmpty } }

    private var generation: Int { self.state.withLock { $0.generation } }

    /// Returns when the drain is over.
    func drain(before exit: Exit) async {
        self.state.withLock { _ = $0.exits.insert(exit) }
        _ = await self.drain(wait: true)
    }

    /// Refuses new streams, and resets those that are still open after `drain_timeout`.
    /// - Returns: the number of streams left: at once, or with `wait` when the drain is over.
    func drain(wait: Bool) async -> Int {
        let timeout = self.settings.current.drainTimeout
        let drain = self.state.withLock { state in
            let generation = state.generation
            let drain =
                state.drain
                ?? Task {
                    let left = await self.run(timeout: timeout, generation: generation)
                    // Streams that other servers relay here later get a drain of their own.
                    self.state.withLock { if $0.generation == generation { $0.drain = nil } }
                    return left
                }
            state.drain = drain
            return drain
        }
        return wait ? await drain.value : await self.loops.streamCount(includingEgress: self.drainsEgress)
    }

    /// Waits until the leader lets this server drain, which one server does at a time. Without a leader it returns at once.
    /// Throws if the caller or the drain is cancelled, or the server stops.
    func waitForTurn() async throws {
        guard let cluster = self.settings.current.cluster else { return }
        let generation = self.generation
        while !self.admission.isDraining {
            // A leader that drains hands over, so the next server to ask may briefly find none.
            guard try await self.findsLeader(within: cluster.electionTimeout * 5) else {
                self.logger.warning("there is no leader to coordinate the drain; draining now")
                return
            }
            var isGranted = true
            do { try await self.cluster.requestDrainTurn() } catch ClusterError.noLeader { isGranted = false }
            try Task.checkCancellation()
            guard generation == self.generation else { throw AdminError(409, "the drain was cancelled") }
            if isGranted { return }
            self.logger.notice("another server is draining; waiting for it")
        }
    }

    private func findsLeader(within timeout: Duration) async throws -> Bool {
        let deadline = ContinuousClock.now + timeout
        while self.directory.leadership?.leader == nil {
            guard ContinuousClock.now < deadline else { return false }
            try await Task.sleep(for: Self.pollInterval)
        }
        return true
    }

    private func run(timeout: Duration, generation: Int) async -> Int {
        let isCurrent = { self.admission.isDraining && self.generation == generation }
        self.admission.setDraining(true)
        self.announcer.publishServer()
        self.logger.notice("server is draining", metadata: .event(.drainBegan).with("deadline_seconds", "\(timeout.inSeconds)"))
        await self.loops.map { $0.drain(deadline: timeout) }
        let deadline = ContinuousClock.now + timeout
        while ContinuousClock.now < deadline, isCurrent() {
            if await !self.loops.map({ $0.isBusy(includingEgress: self.drainsEgress) }).contains(true) { return 0 }
            await Task.pause(for: Self.pollInterval)
        }
        let left = await self.loops.streamCount(includingEgress: self.drainsEgress)
        guard left > 0, isCurrent() else { return left }
        self.logger.warning(
            "drain deadline reached; the remaining streams are reset", metadata: .event(.drainCutShort).with("streams", "\(left)")
        )
        await self.loops.map { loop in
            for driver in loop.drivers {
                driver.resetStreams(.drained) { destination, _ in self.drainsEgress || !destination.isAddress }
            }
        }
        return 0
    }

    func undrain() async {
        let cancelled = self.state.withLock { state in
            state.generation += 1
            return state.drain.take()
        }
        // Wait for the drain's task. It may still be notifying clients, and no such notice may arrive after the cancellation.
        _ = await cancelled?.value
        guard self.state.withLock({ $0.drain == nil }) else { return }
        self.admission.setDraining(false)
        self.announcer.publishServer()
        await self.loops.map { $0.undrain() }
        self.logger.notice("drain cancelled; server is serving again")
    }
}
