import AdminModel
import Logging
import Support
import Systemd
import TunnelTransport
import TunnelWire

/// Draining, and calling it off.
extension GotunnelServer {
    /// Takes no new streams. Those there are may end by themselves until the deadline; what is left then is reset. Returns
    /// how many are left: at once, or with `wait` when the drain is over.
    func drain(wait: Bool) async -> Int {
        let deadline = self.settings.withLock { $0.drainTimeout }
        let ending = self.state.withLock { state in
            let undrains = state.undrains
            let task =
                state.draining
                ?? Task {
                    let left = await self.finishDrain(within: deadline, undrains: undrains)
                    // Streams that come later, by other servers, get a drain of their own.
                    self.state.withLock { if $0.undrains == undrains { $0.draining = nil } }
                    return left
                }
            state.draining = task
            return task
        }
        return wait ? await ending.value : await self.streamCount(includingEgress: self.drainsEgress)
    }

    /// One server drains at a time: waits until it is this one's turn. A cluster that finds no leader has nobody to say so, and it
    /// is at once. Throws when whoever asked is gone, when the drain was called off, and when the server ends.
    func waitForDrainTurn() async throws {
        guard let cluster = self.settings.withLock({ $0.cluster }) else { return }
        let undrains = self.state.withLock { $0.undrains }
        while !self.context.isDraining {
            // A leader that drains hands over, so that the next to ask may find none for a moment.
            guard try await self.findsLeader(within: cluster.electionTimeout * 5) else {
                return self.context.logger.warning("there is no leader to say whose turn it is to drain; draining now")
            }
            let isGranted: Bool
            do {
                _ = try await self.context.cluster.ask { .requestDrain(id: $0) }
                isGranted = true
            } catch is ClusterRuntime.NoAnswerError {
                isGranted = false
            }
            // The answer may have taken a while.
            try Task.checkCancellation()
            guard undrains == self.state.withLock({ $0.undrains }) else { throw AdminError(409, "the drain was called off") }
            if isGranted { return }
            self.context.logger.notice("another server drains; waiting for it")
        }
    }

    private func findsLeader(within patience: Duration) async throws -> Bool {
        let end = ContinuousClock.now + patience
        while self.context.directory.leadership?.leader == nil {
            guard ContinuousClock.now < end else { return false }
            try await Task.sleep(for: .milliseconds(50))
        }
        return true
    }

    /// - Parameter undrains: how often a drain had been called off when this one began.
    private func finishDrain(within deadline: Duration, undrains: Int) async -> Int {
        let isOn = { self.context.isDraining && self.state.withLock { $0.undrains } == undrains }
        self.context.setDraining(true)
        self.publishServer()
        self.context.logger.notice(
            "server drains", metadata: .event(.drainBegan).with("deadline_seconds", "\(deadline.inSeconds)"))
        await self.eachLoop { $0.drain(deadline: deadline) }
        let end = ContinuousClock.now + deadline
        while ContinuousClock.now < end, isOn() {
            if await !self.eachLoop({ $0.isBusy(includingEgress: self.drainsEgress) }).contains(true) { return 0 }
            try? await Task.sleep(for: .milliseconds(50))
        }
        let left = await self.streamCount(includingEgress: self.drainsEgress)
        guard left > 0, isOn() else { return left }
        self.context.logger.warning(
            "drain deadline reached; the streams left are reset",
            metadata: .event(.drainCutShort).with("streams", "\(left)"))
        await self.eachLoop { loop in
            for driver in loop.drivers {
                driver.resetStreams(.drained) { destination, _ in self.drainsEgress || !destination.isAddress }
            }
        }
        return 0
    }

    func undrain() async {
        let before = self.state.withLock { state in
            defer { state.draining = nil }
            state.undrains += 1
            return state.draining
        }
        // It ends by itself now. Until then it may have more to tell, which must not come last.
        _ = await before?.value
        guard self.state.withLock({ $0.draining == nil }) else { return }
        self.context.setDraining(false)
        self.publishServer()
        await self.eachLoop { $0.undrain() }
        self.context.logger.notice("server serves again")
    }

    /// The apiserver has no other way out than this server's egress, so only the end of the process drains that.
    private var drainsEgress: Bool { self.state.withLock { $0.isEnding || $0.isLeaving } }

    func streamCount(includingEgress: Bool = true) async -> Int {
        await self.eachLoop { $0.streamCount(includingEgress: includingEgress) }.reduce(0, +)
    }
}
