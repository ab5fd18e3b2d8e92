import NIOCore
import Support
import TunnelSession
import TunnelWire

/// Events from the link.
extension SessionDriver: LinkOwner {
    func link(_ link: LinkHandler, received bytes: ByteBuffer) {
        guard self.link === link else { return }
        // Can be re-entered from writing OPENED, because a failed write makes NIO read the remaining input.
        self.adoptConnections()
        let now = self.environment.now
        self.environment.metrics.bytesIn.increment(by: bytes.readableBytes)
        self.linkBytes &+= bytes.readableBytes
        self.session.pressure = self.environment.budget.pressure
        self.session.feed(bytes, now: now)
        let wasReadingLink = self.isReadingLink
        self.isReadingLink = true
        defer { self.isReadingLink = wasReadingLink }
        do {
            let pool = self.environment.pool
            var packets: [Packet] = self.environment.sparePackets.takeAll()
            while !self.isEnded, let event = try self.session.nextEvent(now: now, pool: pool) { try self.handle(event, &packets) }
            self.deliver(&packets)
            self.environment.sparePackets = packets
            self.closeEndedFlows()
        } catch {
            self.environment.metrics.violation(error.kind)
            self.end(.violation(error))
        }
    }

    func linkReadCompleted(_ link: LinkHandler) {
        guard self.link === link, !self.isEnded else { return }
        self.flushSockets()
        if let sample = self.session.takeRoundTripSample() { self.environment.metrics.roundTripSeconds.observe(sample.inSeconds) }
        self.reportHeartbeat()
        if self.session.takeWhetherInputNeedsAnswer() { self.planPump() } else { self.meterIfBusy() }
    }

    func linkBecameWritable(_ link: LinkHandler) {
        guard self.link === link else { return }
        link.drained(now: self.environment.now)
        self.pump()
    }

    func linkClosed(_ link: LinkHandler, cause: LinkLoss) {
        guard self.link === link, !self.isEnded else { return }
        self.link = nil
        // Process what arrived after the last complete batch: it counts as received and will not be replayed.
        self.dispatchRequestedStreams()
        self.flushSockets()
        self.finishSockets()
        if self.carrier == .main { self.environment.metrics.linksLost.increment() }
        if case .closedByPeer(let close) = cause, !close.code.keepsSession {
            self.end(.closedByPeer(close))
            return
        }
        if case .closedByPeer(let close) = cause { self.peerUpgrade = close.code == .restarting ? .announced : .none }
        self.session.detach(now: self.environment.now)
        self.planTimer()
        self.delegate?.session(self, lostLink: cause)
    }

    private func handle(_ event: SessionEvent, _ packets: inout [Packet]) throws(WireError) {
        switch event {
        case .data(let id, let bytes): self.deliver(bytes, to: id)
        case .datagram(let id, let bytes): self.deliver(datagram: bytes, to: id)
        case .packet(let packet): packets.append(packet)
        case .flowMove(let move):
            self.deliver(&packets)
            self.makeLane().received(move, on: self.carrier)
        case .open(let id, let open): self.streamRequested(id, open)
        case .accepted(let id): self.locals[id]?.report?(.accepted)
        case .opened(let id): self.streamOpened(id)
        case .refused(let id, let refusal): self.streamRefused(id, refusal)
        case .finished(let id): self.streamFinished(id)
        case .reset(let id, let code): self.streamReset(id, code)
        case .control(.gossip) where !(self.delegate is any GossipReceiver):
            throw WireError(.unexpected, "GOSSIP on a session that is not between servers")
        case .control(.usage(let usage)): self.received(usage)
        case .control(let message):
            if let whole = self.workerLists.expand(message) { self.delegate?.session(self, received: whole) }
        case .closed(let close):
            self.deliver(&packets)
            self.linkClosedByPeer(close)
        }
    }

    /// Detaches at once, so that later writes wait for the next link.
    private func linkClosedByPeer(_ close: Close) {
        guard let link = self.link else { return }
        link.close(nil, cause: .closedByPeer(close))
        self.linkClosed(link, cause: .closedByPeer(close))
    }

    private func deliver(_ bytes: ByteBuffer, to id: StreamID) {
        guard let socket = self.locals[id]?.socket else { return }
        socket.deliver(bytes)
        if !socket.isDirty {
            socket.isDirty = true
            self.dirty.append(socket)
        }
    }

    private func streamRequested(_ id: StreamID, _ open: Open) {
        let metrics = self.environment.metrics
        (open.transport == .udp ? metrics.datagrams.flowsOpened : metrics.streamsOpenedByPeer).increment()
        self.locals[id] = LocalStream(open: open, isOpenedHere: false, since: self.environment.now)
        self.requested.append((id, open))
    }

    /// Notifies the delegate if the heartbeat state has changed.
    func reportHeartbeat() {
        let status = self.session.heartbeatStatus(now: self.environment.now)
        guard status.answeredPing != self.lastHeartbeat?.answeredPing || status.isLate != self.lastHeartbeat?.isLate else {
            return
        }
        let report = HeartbeatReport(roundTrip: status.roundTrip, isLate: status.isLate, answeredPing: status.answeredPing)
        self.lastHeartbeat = report
        if let answered = report.answeredPing { self.completePings(upTo: answered) }
        self.delegate?.session(self, heartbeat: report)
    }

    private func streamOpened(_ id: StreamID) {
        guard let index = self.locals.index(forKey: id) else { return }
        self.environment.metrics.openSeconds.observe((self.environment.now - self.locals.values[index].since).inSeconds)
        self.locals.values[index].isOpen = true
        let report = self.locals.values[index].report.take()
        report?(.ended(.opened))
        if let stream = self.locals[id], stream.socket == nil, stream.flow == nil { self.cancel(id) }
    }

    private func streamRefused(_ id: StreamID, _ refusal: Refusal) {
        guard let stream = self.locals.removeValue(forKey: id) else { return }
        self.environment.metrics.refused(refusal.code)
        stream.abort()
        stream.report?(.ended(.refused(refusal)))
    }

    private func streamFinished(_ id: StreamID) {
        guard let socket = self.locals[id]?.socket else { return }
        socket.finishOutputAfterFlush()
        if !socket.isDirty { self.finishing.append(socket) }
    }

    private func streamReset(_ id: StreamID, _ code: ResetCode) {
        // Deliver earlier FINs first, to keep their order relative to the reset.
        self.finishSockets()
        guard let stream = self.locals.removeValue(forKey: id) else { return }
        self.countReset(code, of: stream)
        stream.socket?.flushAndAbort()
        stream.flow?.abandon()
        stream.report?(.ended(.reset(code)))
    }

    func finishSockets() {
        while let socket = self.finishing.popFirst() { socket.flush() }
    }

    func flushSockets() {
        // Flushing may close a socket and re-enter here; it never adds to the list.
        var sockets: [StreamSocket] = []
        swap(&sockets, &self.dirty)
        // Small writes first, so that a keystroke does not wait for a download.
        for socket in sockets where socket.hasSmallBacklog {
            socket.flush()
        }
        for socket in sockets where socket.isDirty { socket.flush() }
        sockets.removeAll(keepingCapacity: true)
        if self.dirty.isEmpty { swap(&sockets, &self.dirty) }
    }
}
