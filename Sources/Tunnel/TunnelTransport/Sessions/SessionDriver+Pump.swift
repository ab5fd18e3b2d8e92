import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Pumping and timers.
extension SessionDriver {
    /// Schedules a pump after all events of this loop iteration, so that their frames are written together. Two hops, so that
    /// tasks those events queue, such as activating a new connection, run first.
    func planPump() {
        guard !self.isPumpPlanned, !self.isEnded else { return }
        self.isPumpPlanned = true
        // A closure that captures nothing but `self` is not allocated.
        self.loop.execute { self.loop.execute { self.endTurn() } }
    }

    private var loop: NIOIsolatedEventLoop { self.environment.eventLoop.assumeIsolated() }

    /// Opening and closing connections is far slower than forwarding data, so write to the peer first and let it work meanwhile.
    private func endTurn() {
        if self.reads > 0 { self.wasReadOnce = self.reads == 1 }
        if self.reads > 0, !self.requested.isEmpty { self.pump() }
        self.reads = 0
        self.dispatchRequestedStreams()
        self.closeEndedFlows()
        self.isPumpPlanned = false
        self.pump()
        self.finishSockets()
    }

    /// Writes the session's pending frames to the link, and resumes reading from the sources that have room again.
    func pump() {
        guard !self.isPumping, !self.isEnded else { return }
        self.isPumping = true
        self.unpumpedDatagramBytes = 0
        self.session.pressure = self.environment.budget.pressure
        self.session.longPathMemory = self.environment.budget.longPathMemory
        let now = self.environment.now
        self.chooseTurn()
        if let link = self.link {
            while link.isWritable, self.writeBatch(to: link, now: now) {}
        }
        while let id = self.session.nextWantingRead() { self.locals[id]?.socket?.readMore() }
        self.isPumping = false
        self.settle()
    }

    /// Sets the scheduler's quantum. On a fast link it is a whole buffer, which adds no noticeable delay and avoids splitting and
    /// copying. On a slow link it is one TLS record, competing sources read no more than that, and a frame is at most one write
    /// batch, because urgent data has to wait for the frame in progress.
    private func chooseTurn() {
        guard let link = self.link, !link.isFast || self.session.isPathNarrow() else {
            self.environment.sizing.isCompeting = false
            self.session.turn = Limits.largestData
            self.session.longestFrame = Limits.largestData
            return
        }
        if let isCompeting = self.session.isCompeting { self.environment.sizing.isCompeting = isCompeting }
        self.session.turn = self.session.configuration.quantum
        self.session.longestFrame = min(self.session.configuration.quantum, link.batch - Limits.frameHeader)
    }

    /// True when there may be more to write.
    private func writeBatch(to link: LinkHandler, now: Instant) -> Bool {
        var written = 0
        let batch = link.batch
        while written < batch, let frame = self.session.nextWrite(now: now, pool: self.environment.pool) {
            written += frame.readableBytes
            link.write(frame)
        }
        guard written > 0 else { return false }
        self.environment.metrics.bytesOut.increment(by: written)
        self.linkBytes &+= written
        var load: LinkLoad = self.session.pathLoad()
        if self.carrier == .main, let lane = self.lane, lane.takeWhetherBulkWasSent(), load == .open { load = .carryingBulk }
        if let delay = self.session.takeForeignDelay() { link.limits.choice?.measured(foreignDelay: delay) }
        let actions: AlgorithmChoice.Actions = link.flush(bytes: written, load: load, now: now) { rate in
            self.environment.uplinkRates?.others(beside: ObjectIdentifier(link), at: rate, now: now) ?? 0
        }
        if actions.measuresDelay { self.session.measureForeignDelay() }
        if actions.reportsContention { self.session.noteContention(now: now) }
        return written >= batch
    }

    /// Updates the memory budget, the gauges and the timer.
    private func settle() {
        guard !self.isEnded else { return }
        let upkeep = self.session.upkeep()
        let usage = SessionUsage(
            heldBytes: upkeep.heldBytes, replayBytes: upkeep.replayBytes, streams: max(0, self.locals.count - upkeep.flows),
            flows: upkeep.flows)
        self.usage.replace(with: usage, in: self.environment)
        if let counts = self.session.takeDatagramCounts() { self.environment.metrics.datagrams.add(counts) }
        if let drops = self.session.takePacketDrops() {
            for (reason, count) in drops { PacketMetrics.shared.dropped(reason, count) }
        }
        self.openings.dropAnswered { self.isAnswered($0) }
        self.meterIfBusy()
        self.planTimer(upkeep.nextTimer)
    }

    private func isAnswered(_ id: StreamID) -> Bool { self.locals[id]?.isOpen ?? true }

    /// Resets the streams whose OPEN has timed out.
    private func expireOpenings(now: Instant) {
        while let id = self.openings.takeExpired(now: now, { self.isAnswered($0) }) {
            guard let stream = self.locals.removeValue(forKey: id) else { continue }
            let refusal = Refusal(.timedOut, "no answer to OPEN within \(PendingOpens.timeout.inSeconds) s")
            self.environment.metrics.refused(refusal.code)
            self.session.reset(id, .cancelled)
            stream.abort()
            stream.report?(.ended(.refused(refusal)))
        }
    }

    func planTimer() { self.planTimer(self.session.upkeep().nextTimer) }

    private func planTimer(_ ofSession: Instant?) {
        guard !self.isEnded, var wanted = Instant.earlier(ofSession, self.openings.deadline) else { return }
        if self.session.pressure == .exhausted { wanted = min(wanted, self.environment.now + Self.pressurePoll) }
        // Firing early is harmless. A busy session moves its deadline a little with every pump, an idle one far with every PING.
        if let deadline = self.timer.deadline, deadline <= wanted, wanted < deadline + .seconds(2) { return }
        self.environment.timers.set(self.timer, at: wanted) { self.timerFired() }
    }

    private func timerFired() {
        #if FAULTS
        self.timerFirings += 1
        #endif
        guard !self.isEnded else { return }
        let now = self.environment.now
        self.expireOpenings(now: now)
        let event = self.session.onTimer(now: now)
        self.closeEndedFlows()
        switch event {
        case .linkSilent:
            // The connection may be slow to close, so the session does not wait for it.
            guard let link = self.link else { return }
            // On a very slow link one TLS record can outlast the timeout, and none of it is readable before its end.
            if let quiet = link.quietTime, self.session.heardUnread(at: now + (.zero - quiet), now: now) {
                self.pump()
                return
            }
            link.abandon()
            self.linkClosed(link, cause: .silent)
        case .resumeExpired: self.end(.resumeExpired)
        case nil:
            self.reportHeartbeat()
            self.pump()
        }
    }
}
