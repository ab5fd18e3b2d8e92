import ClusterAPI
import Support
import TunnelWire

/// Receiving, merging and gossiping member updates.
extension Membership {
    /// Merges a peer's update about a member.
    mutating func hear(_ update: MemberUpdate, from peer: ServerName, _ now: Instant) {
        guard update.name != self.me.name else {
            self.hearOfSelf(update, now)
            return
        }
        var heard = MemberRecord(update, configuration: self.configuration, now: now)
        guard var record = self.records[update.name] else {
            self.meet(heard, now)
            return
        }
        if self.knowsBetter(than: heard, record, now) {
            // A server that returns from a partition considers all others dead. Only suspect the member, so that it can refute.
            heard.state = .suspect
            heard.until = nil
            heard.suspecters = [peer]
        }
        let before = record
        guard record.merge(heard) else {
            self.records[update.name] = record
            // The peer's generation is older than the one known here. It may have lost its disk, and must be told.
            if update.name == peer, heard.instance != record.instance { self.tell(peer, now) }
            return
        }
        if update.name == peer, before.incarnation.generation == heard.incarnation.generation, before.instance != heard.instance {
            self.send(.gossip(updates: [before.update(now: now)]), to: peer)
        }
        self.replace(before, with: record, now)
        self.spread(update.name)
    }

    /// Whether a member that a peer reports dead has recently sent this server a message, in the same incarnation.
    private func knowsBetter(than heard: MemberRecord, _ record: MemberRecord, _ now: Instant) -> Bool {
        guard heard.state == .dead, record.state == .alive, self.links.contains(record.name),
            heard.incarnation == record.incarnation, heard.instance == record.instance, let last = record.heardAt
        else { return false }
        return now - last <= self.configuration.probeInterval * 2
    }

    /// Adds a new member.
    private mutating func meet(_ record: MemberRecord, _ now: Instant) {
        guard self.records.count + 1 < Limits.clusterMembers else { return }
        if record.isGone, let until = record.until, until <= now { return }
        let place = self.names.firstIndex { record.name < $0 } ?? self.names.endIndex
        self.names.insert(record.name, at: place)
        self.records[record.name] = record
        self.actions.append(.changed(record.view))
        self.mustMeasure = true
        self.follow(record, now)
        self.spread(record.name)
    }

    /// Stores a member's new record and acts on the change.
    mutating func replace(_ before: MemberRecord, with record: MemberRecord, _ now: Instant) {
        self.records[record.name] = record
        self.mustMeasure = true
        if before.view != record.view { self.actions.append(.changed(record.view)) }
        if before.incarnation != record.incarnation { self.detections[record.name]?.suspicion = nil }
        self.follow(record, now)
    }

    private mutating func follow(_ record: MemberRecord, _ now: Instant) {
        let name = record.name
        switch record.state {
        case .dead, .left, .restarting:
            self.detections[name] = nil
        case .alive:
            self.detections[name]?.suspicion = nil
            self.detections[name]?.crashCheck = nil
            self.dropIfIdle(name)
        case .suspect:
            guard self.detections[name]?.suspicion == nil else { return }
            self.detections[name, default: FailureDetection()].suspicion = Suspicion(
                begun: now, isOwn: record.suspecters == [self.me.name], multiplier: self.multiplier)
            // Probe it: a confirmation from this server shortens the suspicion timeout.
            if self.detections[name]?.probe == nil { self.beginProbe(of: name, now) }
        }
    }

    func isInQuestion(_ name: ServerName, _ now: Instant) -> Bool {
        guard let record = self.records[name] else { return false }
        return !record.isGone && !record.isRestartPending(now: now)
    }

    mutating func dropIfIdle(_ name: ServerName) {
        if self.detections[name]?.isEmpty == true { self.detections[name] = nil }
    }

    // MARK: Updates about this server

    /// Refutes an incorrect update about this server with a higher incarnation.
    private mutating func hearOfSelf(_ update: MemberUpdate, _ now: Instant) {
        let heard = MemberRecord(update, configuration: self.configuration, now: now)
        guard heard.incarnation.generation >= self.own.generation else { return }
        if heard.incarnation.generation > self.own.generation || heard.instance != self.me.instance || heard.state == .left {
            let highest = min(heard.incarnation.generation, Limits.incarnation - 1)
            self.me.incarnation = Incarnation(generation: highest + 1)
            self.actions.append(.raisedGeneration(highest + 1))
            self.announce(now)
        } else if heard.incarnation.counter > self.own.counter
            || (heard.incarnation.counter == self.own.counter
                && MemberRecord.severity(heard.state) > MemberRecord.severity(self.me.state))
        {
            self.me.incarnation.counter = min(heard.incarnation.counter, Limits.incarnation - 1) + 1
            self.announce(now)
        }
    }

    /// Gossips this server's current record.
    mutating func announce(_ now: Instant) {
        self.actions.append(.changed(self.me.view))
        self.spread(self.me.name)
        self.broadcast(self.me.update(now: now), now)
    }

    // MARK: Gossip

    mutating func send(_ message: MembershipMessage, to name: ServerName) { self.actions.append(.send(message, to: name)) }

    /// Queues a member's record to be piggybacked on the next messages.
    mutating func spread(_ name: ServerName) {
        self.broadcasts.put(name, times: BroadcastQueue.repetitions(members: self.names.count + 1))
    }

    /// Sends an update to up to `fanOut` peers at once.
    mutating func broadcast(_ update: MemberUpdate, _ now: Instant) {
        for name in self.someLinked(self.configuration.fanOut, besides: update.name) {
            self.send(.gossip(updates: [update]), to: name)
        }
    }

    /// Sends a member its own record, so that it can refute. Rate-limited.
    mutating func tell(_ name: ServerName, _ now: Instant) {
        guard let record = self.records[name] else { return }
        if let last = record.toldAt, now < last + self.configuration.probeInterval / 2 { return }
        self.records[name]?.toldAt = now
        self.send(.gossip(updates: [record.update(now: now)]), to: name)
    }

    /// The updates to piggyback on a message to this member, starting with its own record if it has to refute.
    mutating func piggyback(_ name: ServerName, _ now: Instant) -> [MemberUpdate] {
        var updates: [MemberUpdate] = []
        if let record = self.records[name], record.state == .suspect || record.isGone { updates.append(record.update(now: now)) }
        guard !self.broadcasts.isEmpty else { return updates }
        let me = self.me
        let records = self.records
        let update = { (member: ServerName) in (member == me.name ? me : records[member])?.update(now: now) }
        let taken = self.broadcasts.take(count: Self.updatesPerMessage, room: MembershipMessage.updateRoom / 2) {
            update($0)?.encodedLength ?? 0
        }
        // The recipient's own record is already first in `updates`.
        return updates + taken.filter { $0 != name }.compactMap(update)
    }

    private static var updatesPerMessage: Int { 24 }

    /// The whole table, this server first.
    mutating func sendTable(to peer: ServerName, wantsAnswer: Bool, _ now: Instant) {
        var rest = [self.me.update(now: now)] + self.names.compactMap { self.records[$0]?.update(now: now) }
        var wantsAnswer = wantsAnswer
        while !rest.isEmpty {
            // At least one each time: a single update always fits.
            let part = rest.prefix(max(1, MembershipMessage.fitting(rest).count))
            self.send(.sync(members: Array(part), wantsAnswer: wantsAnswer), to: peer)
            wantsAnswer = false
            rest.removeFirst(part.count)
        }
    }

    /// Up to `count` linked peers, round-robin.
    mutating func someLinked(
        _ count: Int, besides: ServerName, where isFit: (MemberRecord?) -> Bool = { _ in true }
    ) -> [ServerName] {
        let fit = self.links.filter { $0 != besides && isFit(self.records[$0]) }.sorted()
        guard fit.count > count else { return fit }
        self.turn = (self.turn + count) % (1 << 20)
        return (0..<count).map { fit[(self.turn + $0) % fit.count] }
    }
}
