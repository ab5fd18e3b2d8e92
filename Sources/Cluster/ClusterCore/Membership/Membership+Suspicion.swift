import Support
import TunnelWire

/// Suspecting members, clearing them and declaring them dead.
extension Membership {
    /// A member did not answer, directly or through others.
    mutating func failed(_ name: ServerName, _ now: Instant) {
        guard let before = self.records[name], self.isInQuestion(name, now) else { return }
        var record = before
        if record.state != .suspect {
            record.state = .suspect
            record.until = nil
            record.suspecters = [self.me.name]
        } else if !record.suspect(by: [self.me.name]) {
            return
        }
        self.replace(before, with: record, now)
        self.spread(name)
        self.broadcast(record.update(now: now), now)
    }

    /// A member's link broke or a dial to it was refused: starts indirect probes at once.
    mutating func startCrashCheck(of name: ServerName, _ now: Instant) {
        guard self.detections[name]?.crashCheck == nil else { return }
        // An answer to an earlier probe would say nothing about its current state.
        self.detections[name]?.probe = nil
        self.failed(name, now)
        if self.detections[name]?.probe == nil { self.beginProbe(of: name, now) }
        guard let probe = self.detections[name]?.probe else { return }
        self.detections[name]?.crashCheck = CrashCheck(
            sequence: probe.sequence, windowEnd: now + self.configuration.crashCheckWindow, helpers: probe.helpers)
        self.actions.append(.dial(name))
    }

    mutating func evaluateCrashCheck(of name: ServerName, _ now: Instant) {
        guard let check = self.detections[name]?.crashCheck, check.isConclusive else { return }
        self.declareDead(name, now)
    }

    private mutating func declareDead(_ name: ServerName, _ now: Instant) {
        guard let before = self.records[name], !before.isGone else { return }
        var record = before
        record.state = .dead
        record.suspecters = []
        record.until = now + self.configuration.memory
        self.replace(before, with: record, now)
        self.spread(name)
        self.broadcast(record.update(now: now), now)
        if self.links.contains(name) { self.tell(name, now) }
    }

    // MARK: Liveness

    /// A message from the member itself shows that it is alive.
    mutating func heardFrom(of name: ServerName, _ now: Instant) {
        self.reached(name, now)
        self.records[name]?.heardAt = now
        guard let record = self.records[name], record.state == .suspect || record.isGone else { return }
        // The member must learn that it is suspected or declared dead, so that it can refute that.
        self.tell(name, now)
    }

    /// A member was reached, directly or through another.
    mutating func reached(_ name: ServerName, _ now: Instant) {
        guard let detection = self.detections[name] else { return }
        if detection.probe != nil { self.health.improve() }
        self.detections[name]?.probe = nil
        self.detections[name]?.crashCheck = nil
        // Only the member can refute another server's suspicion; restart its timeout for that.
        self.detections[name]?.suspicion?.restart(now: now)
        if let suspicion = detection.suspicion, suspicion.isOwn, let before = self.records[name], before.state == .suspect {
            self.tell(name, now)
            var record = before
            record.state = .alive
            record.suspecters = []
            self.replace(before, with: record, now)
            // Stop gossiping this server's own suspicion.
            self.broadcasts.remove(name)
        }
        self.dropIfIdle(name)
    }

    // MARK: Time

    /// A suspected member has not refuted in time.
    mutating func endSuspicion(_ suspicion: Suspicion, of name: ServerName, _ now: Instant) {
        let late = now - suspicion.deadline
        guard late <= self.configuration.deadTimerTolerance || suspicion.postponements >= self.configuration.postponements else {
            // This server was stalled; the refutation may be waiting in a socket.
            self.detections[name]?.suspicion?.postponements += 1
            self.detections[name]?.suspicion?.postpone(by: late + max(late, self.configuration.readingGrace))
            return
        }
        self.declareDead(name, now)
    }

    /// Recomputes the suspicion deadlines from the actual and the possible number of confirmations.
    mutating func measureSuspicions(_ now: Instant) {
        guard self.detections.values.contains(where: { $0.suspicion != nil }) else { return }
        let others = self.records.values.reduce(0) { $0 + ($1.state == .alive ? 1 : 0) }
        let expected = min(self.configuration.confirmations, others)
        for (name, detection) in self.detections {
            guard let suspicion = detection.suspicion, let record = self.records[name] else { continue }
            let span = Suspicion.span(
                confirmations: max(0, record.suspecters.count - 1), expected: expected, configuration: self.configuration)
            let deadline = suspicion.begun + span * suspicion.multiplier + suspicion.postponement
            // A deadline that confirmations have moved into the past must not count as a late timer.
            self.detections[name]?.suspicion?.deadline = max(deadline, now)
        }
    }

    /// A late timer shows that this server was paused or starved of CPU, which must not count against other members. Running
    /// probes and suspicions are extended by the delay, or restarted after a long one.
    mutating func noticeLateness(_ now: Instant) {
        guard let planned = self.deadline, now - planned > self.configuration.latenessTolerance else { return }
        let late = now - planned
        self.worsenHealth(now)
        self.nextTick = max(self.nextTick, now)
        for index in self.pendingProbes.indices { self.pendingProbes[index].deadline = self.pendingProbes[index].deadline + late }
        for name in self.detections.keys { self.giveTimeBack(to: name, late, now) }
    }

    private mutating func giveTimeBack(to name: ServerName, _ late: Duration, _ now: Instant) {
        guard var detection = self.detections[name] else { return }
        let isLong = late > self.configuration.probeInterval
        if var probe = detection.probe {
            probe.indirectAt = probe.indirectAt.map { max($0, now + self.configuration.indirectAfter) }
            probe.deadline = isLong ? now + self.configuration.probeTimeout * self.multiplier : probe.deadline + late
            detection.probe = probe
        }
        if let end = detection.crashCheck?.windowEnd {
            detection.crashCheck?.windowEnd = isLong ? now + self.configuration.crashCheckWindow : end + late
        }
        if var suspicion = detection.suspicion, suspicion.postponements < self.configuration.postponements {
            suspicion.postponements += 1
            if isLong { suspicion.restart(now: now) } else { suspicion.postpone(by: late) }
            detection.suspicion = suspicion
        }
        self.detections[name] = detection
    }
}
