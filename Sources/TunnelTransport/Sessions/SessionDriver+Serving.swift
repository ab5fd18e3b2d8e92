import TunnelSession
import TunnelWire

/// Streams that the peer asks for.
extension SessionDriver {
    /// Of many streams that are asked for at once, so many are answered together: the peer works on them while the next are dialled.
    private static let answersPerWrite = 8

    /// Connects to the target of a stream that the peer asked for. `completion` is called once, possibly before this returns, and is to
    /// `serve`, `refuse`, or dial another target.
    package func dial(
        _ target: DialTarget, timeout: Duration, for id: StreamID, completion: @escaping (Result<StreamSocket, Refusal>) -> Void
    ) {
        self.dials += 1
        let adopt = self.environment.dialer.dial(target, timeout: timeout) { result in
            self.dials -= 1
            completion(result)
        }
        guard let adopt else { return }
        guard self.isAnswering else { return adopt() }
        // The connection stands, and the peer need not wait until it has a channel.
        self.markOpen(id)
        self.unadopted.append((id, adopt))
        if self.unadopted.count.isMultiple(of: Self.answersPerWrite) { self.pump() }
    }

    /// The local side of a stream that the peer opened is connected.
    package func serve(_ id: StreamID, with socket: StreamSocket) {
        guard !self.isEnded, self.session.isLive(id), self.locals[id] != nil else { return socket.abort() }
        self.markOpen(id)
        self.connect(socket, to: id)
        self.session.sourceIsReady(id)
        self.planPump()
    }

    /// Whether the peer still waits for a stream that it asked for.
    package func isWanted(_ id: StreamID) -> Bool { self.locals[id] != nil }

    /// Whether another local connection may be made for the peer. A stream that it gives up counts no longer, its dial still does.
    package var mayDial: Bool { self.dials < self.session.configuration.streams }

    /// A stream that the peer opened cannot be served. If the peer was told that it is open, it is reset.
    package func refuse(_ id: StreamID, _ refusal: Refusal) {
        guard let stream = self.locals.removeValue(forKey: id) else { return }
        self.environment.metrics.refused(refusal.code)
        if stream.isOpen { self.session.reset(id, .other) } else { self.session.refuse(id, refusal) }
        self.planPump()
    }

    /// Has the streams dialled that the peer asked for, except those it has withdrawn in the same breath.
    func dispatchRequestedStreams() {
        guard !self.requested.isEmpty else { return }
        self.isAnswering = true
        while let (id, open) = self.requested.popFirst() {
            guard self.isWanted(id) else { continue }
            if let delegate = self.delegate {
                delegate.session(self, asks: id, for: open)
            } else {
                self.refuse(id, Refusal(.unreachable, "nobody serves this session"))
            }
        }
        self.isAnswering = false
        if !self.unadopted.isEmpty { self.pump() }
        self.adoptConnections()
    }

    /// Afterwards every open stream has its socket, as it must before bytes can come for it.
    func adoptConnections() {
        while let (id, adopt) = self.unadopted.popFirst() {
            adopt()
            if self.locals[id]?.socket == nil { self.refuse(id, Refusal(.other, "the connection to the target was lost")) }
        }
    }

    private func markOpen(_ id: StreamID) {
        self.locals[id]?.isOpen = true
        self.session.opened(id)
    }
}
