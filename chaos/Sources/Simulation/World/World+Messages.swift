import ClusterCore

/// Message delivery.
extension World {
    mutating func transmit(_ message: ClusterMessage, from place: Int, to peer: Int) {
        if self.recordsMessages { self.messages.append(SentMessage(at: self.now, from: place, to: peer, message: message)) }
        guard let reference = self.reference(place, peer) else { return }
        let channel = message.channel
        // Either end's data session will do; without one, data messages are dropped.
        let hasDataSession = self.link(reference).map { $0.dialler.hasDataSession || $0.acceptor.hasDataSession } ?? false
        guard channel == .control || hasDataSession else { return }
        let after = self.delay(place, peer)
        guard let last = self.links[reference.slot]?[from: place, channel].lastArrival else { return }
        let arrival = max(last + 1, self.now + after)
        self.links[reference.slot]?[from: place, channel].lastArrival = arrival
        self.queue.push(.arrival(link: reference, from: place, channel, .message(message)), at: arrival)
    }

    mutating func arrive(_ reference: LinkReference, _ from: Int, _ channel: ClusterChannel, _ packet: Packet) {
        guard let link = self.link(reference) else { return }
        if link.isReset(from: from), case .message = packet {
            self.coverage.lostMessages += 1
            return
        }
        guard self.paths.isOpen(from, link.other(from)), link[from: from, channel].held.isEmpty else {
            self.coverage.heldMessages += 1
            self.links[reference.slot]?[from: from, channel].held.append(packet)
            return
        }
        self.deliver(reference, from, packet)
    }

    /// The path is open again: delivers the held messages in order.
    mutating func flush(_ reference: LinkReference, _ from: Int) {
        guard let link = self.link(reference), self.paths.isOpen(from, link.other(from)) else { return }
        for channel in [ClusterChannel.control, .data] {
            while let packet = self.link(reference).flatMap({ $0[from: from, channel].held.first }) {
                self.links[reference.slot]?[from: from, channel].held.removeFirst()
                self.deliver(reference, from, packet)
            }
        }
    }

    private mutating func deliver(_ reference: LinkReference, _ from: Int, _ packet: Packet) {
        guard let link = self.link(reference) else { return }
        let place = link.other(from)
        guard self.places[place].isMachineUp else { return }
        let end = link[end: place]
        guard !end.isClosed, end.isUp else {
            switch packet {
            case .finish: self.close(reference, place)
            // The machine knows no such connection and answers with a reset.
            case .message where !link[end: from].isClosed && self.paths.isOpen(place, from):
                self.plan(.linkEnd(link: reference, at: from, .broken), after: self.delay(place, from))
            case .message: break
            }
            return
        }
        if self.places[place].isPaused {
            self.places[place].backlog.append(.read(link: reference, from: from, packet))
        } else {
            self.read(reference, from, packet)
        }
    }

    mutating func read(_ reference: LinkReference, _ from: Int, _ packet: Packet) {
        guard let link = self.link(reference) else { return }
        let place = link.other(from)
        guard link[end: place].isUp, !link[end: place].isClosed else { return }
        switch packet {
        case .finish(let announced): self.end(reference, place, announced ? .announced : .broken)
        case .message(let message):
            self.coverage.messages += 1
            self.links[reference.slot]?[end: place].heardAt = self.now
            self.feed(.received(message, from: self.places[from].name), to: place)
        }
    }
}
