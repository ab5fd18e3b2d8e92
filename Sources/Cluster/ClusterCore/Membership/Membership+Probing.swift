import Support
import TunnelWire

/// Direct and indirect probes.
extension Membership {
    /// Every probe interval.
    mutating func tick(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        self.nextTick = now + self.configuration.probeInterval * self.multiplier
        if self.me.state == .restarting, let until = self.me.until, until <= now { self.resume(now) }
        for name in self.links.subtracting(self.synced).sorted() { self.sendTable(to: name, wantsAnswer: true, now) }
        if now >= self.nextSync {
            self.nextSync = now + self.configuration.syncInterval
            self.forget(now)
            if let peer = self.synced.sorted().randomElement(using: &rng) { self.sendTable(to: peer, wantsAnswer: true, now) }
        }
        self.probeNext(now, &rng)
    }

    /// The announced restart did not take place.
    private mutating func resume(_ now: Instant) {
        self.me.state = .alive
        self.me.until = nil
        self.me.incarnation.counter += 1
        self.announce(now)
    }

    private mutating func forget(_ now: Instant) {
        let forgotten = self.names.filter { name in
            guard let record = self.records[name], record.isGone, let until = record.until else { return false }
            return until <= now && !self.links.contains(name)
        }
        guard !forgotten.isEmpty else { return }
        for name in forgotten {
            self.records[name] = nil
            self.detections[name] = nil
            self.broadcasts.remove(name)
            self.actions.append(.forgotten(name))
        }
        self.names.removeAll { self.records[$0] == nil }
    }

    private mutating func probeNext(_ now: Instant, _ rng: inout some RandomNumberGenerator) {
        guard !self.names.isEmpty else { return }
        var wanted = max(1, min(self.names.count, self.configuration.probeBudget / self.names.count))
        var looked = 0
        // A member that comes up twice, at the end of one round and in the next, is probed once.
        while wanted > 0, looked < 2 * self.names.count {
            if self.round.isEmpty { self.round = self.names.shuffled(using: &rng) }
            looked += 1
            guard let name = self.round.popLast(), self.mayBeProbed(name, now) else { continue }
            self.beginProbe(of: name, now)
            wanted -= 1
        }
    }

    private func mayBeProbed(_ name: ServerName, _ now: Instant) -> Bool {
        guard let record = self.records[name], self.detections[name]?.probe == nil else { return false }
        // A dead member with a link may have returned without knowing that it was declared dead.
        if record.isGone { return record.state == .dead && self.links.contains(name) }
        return !record.isRestartPending(now: now)
    }

    mutating func beginProbe(of name: ServerName, _ now: Instant) {
        self.lastSequence += 1
        let hasLink = self.links.contains(name)
        let probe = PendingProbe(
            sequence: self.lastSequence,
            indirectAt: hasLink ? now + self.configuration.indirectAfter * self.multiplier : now,
            deadline: now + self.configuration.probeTimeout * self.multiplier)
        self.detections[name, default: FailureDetection()].probe = probe
        if hasLink {
            self.send(.ping(sequence: probe.sequence, updates: self.piggyback(name, now)), to: name)
        } else {
            self.askHelpers(about: name, now)
        }
    }

    /// Handles the expired deadlines of one member.
    mutating func handleDeadlines(_ name: ServerName, _ now: Instant) {
        if let end = self.detections[name]?.crashCheck?.windowEnd, end <= now {
            self.detections[name]?.crashCheck?.windowEnd = nil
            self.evaluateCrashCheck(of: name, now)
        }
        if let suspicion = self.detections[name]?.suspicion, suspicion.deadline <= now {
            self.endSuspicion(suspicion, of: name, now)
        }
        if let at = self.detections[name]?.probe?.indirectAt, at <= now { self.askHelpers(about: name, now) }
        if let probe = self.detections[name]?.probe, probe.deadline <= now {
            if self.isLate(probe) { self.hasMissedNacks = true }
            self.detections[name]?.probe = nil
            self.failed(name, now)
            self.dropIfIdle(name)
        }
    }

    /// Whether no helper sent a nack in time although one of them is alive, which suggests that this server receives late.
    /// Helpers that are completely silent may have failed themselves.
    private func isLate(_ probe: PendingProbe) -> Bool {
        guard probe.nacks.isEmpty, let asked = probe.askedAt else { return false }
        return probe.helpers.contains { name in
            guard let heard = self.records[name]?.heardAt else { return false }
            return heard > asked
        }
    }

    private mutating func askHelpers(about name: ServerName, _ now: Instant) {
        guard let probe = self.detections[name]?.probe else { return }
        self.detections[name]?.probe?.indirectAt = nil
        guard let known = self.records[name], !known.isGone else { return }
        let helpers = self.someLinked(self.configuration.indirectProbes, besides: name) { $0?.state == .alive }
        self.detections[name]?.probe?.helpers = helpers
        self.detections[name]?.probe?.askedAt = now
        for helper in helpers {
            self.send(.pingRequest(sequence: probe.sequence, target: name, updates: self.piggyback(helper, now)), to: helper)
        }
    }

    // MARK: Answers

    mutating func answer(_ message: MembershipMessage, from peer: ServerName, _ now: Instant) {
        switch message {
        case .ping(let sequence, _):
            self.send(.ack(sequence: sequence, updates: self.piggyback(peer, now)), to: peer)
        case .ack(let sequence, _):
            self.finishIndirectProbes(to: peer, sequence: sequence, now)
        case .pingRequest(let sequence, let target, _):
            self.startIndirectProbe(for: peer, sequence: sequence, target: target, now)
        case .indirectAck(let sequence, let target, _):
            guard let detection = self.detections[target] else { return }
            guard detection.probe?.sequence == sequence || detection.crashCheck?.sequence == sequence else { return }
            self.reached(target, now)
        case .indirectNack(let sequence, let target, _, _):
            if self.detections[target]?.probe?.sequence == sequence { self.detections[target]?.probe?.nacks.insert(peer) }
            if self.detections[target]?.crashCheck?.sequence == sequence {
                self.detections[target]?.crashCheck?.unreachable.insert(peer)
                self.evaluateCrashCheck(of: target, now)
            }
        case .gossip: break
        case .sync(_, let wantsAnswer):
            self.synced.insert(peer)
            if wantsAnswer { self.sendTable(to: peer, wantsAnswer: false, now) }
        }
    }

    // MARK: Probing for other members

    /// The maximum number of concurrent probes for other members.
    private static var indirectProbeLimit: Int { 512 }

    private mutating func startIndirectProbe(for peer: ServerName, sequence: UInt64, target: ServerName, _ now: Instant) {
        if target == self.me.name {
            self.send(.indirectAck(sequence: sequence, target: target, updates: self.piggyback(peer, now)), to: peer)
            return
        }
        guard self.links.contains(target), self.pendingProbes.count < Self.indirectProbeLimit else {
            let hasLink = self.links.contains(target)
            let nack = MembershipMessage.indirectNack(
                sequence: sequence, target: target, hasLink: hasLink, updates: self.piggyback(peer, now))
            self.send(nack, to: peer)
            return
        }
        self.lastSequence += 1
        self.pendingProbes.append(
            IndirectProbe(
                requester: peer, requestSequence: sequence, target: target, sequence: self.lastSequence,
                deadline: now + self.configuration.indirectProbeTimeout))
        self.send(.ping(sequence: self.lastSequence, updates: self.piggyback(target, now)), to: target)
    }

    private mutating func finishIndirectProbes(to target: ServerName, sequence: UInt64, _ now: Instant) {
        let done = self.takeIndirectProbes { $0.target == target && $0.sequence == sequence }
        for indirectProbe in done {
            let updates = self.piggyback(indirectProbe.requester, now)
            self.send(
                .indirectAck(sequence: indirectProbe.requestSequence, target: target, updates: updates),
                to: indirectProbe.requester)
        }
    }

    /// The link to `target` is gone.
    mutating func failIndirectProbes(to target: ServerName, _ now: Instant) {
        self.takeIndirectProbes { $0.requester == target }
        self.giveUp(self.takeIndirectProbes { $0.target == target }, hasLink: false, now)
    }

    mutating func expireIndirectProbes(_ now: Instant) {
        self.giveUp(self.takeIndirectProbes { $0.deadline <= now }, hasLink: true, now)
    }

    private mutating func giveUp(_ pendingProbes: [IndirectProbe], hasLink: Bool, _ now: Instant) {
        for indirectProbe in pendingProbes {
            let nack = MembershipMessage.indirectNack(
                sequence: indirectProbe.requestSequence, target: indirectProbe.target, hasLink: hasLink,
                updates: self.piggyback(indirectProbe.requester, now))
            self.send(nack, to: indirectProbe.requester)
        }
    }

    @discardableResult
    private mutating func takeIndirectProbes(where isMeant: (IndirectProbe) -> Bool) -> [IndirectProbe] {
        guard !self.pendingProbes.isEmpty else { return [] }
        let taken = self.pendingProbes.filter(isMeant)
        if !taken.isEmpty { self.pendingProbes.removeAll(where: isMeant) }
        return taken
    }
}
