import TunnelSession
import TunnelWire

/// Two sessions with a link that is at once. The dialer's programs send as fast as they may.
final class Pair {
    let dialer: End
    let acceptor: End

    /// - Parameters:
    ///   - streams: that send all the time.
    ///   - readBytes: what each read from one of them brings at most.
    ///   - largestWindow: what the window of a stream may grow to, in bytes.
    init(streams: Int = 0, readBytes: Int = Limits.framePayload, largestWindow: Int? = nil) {
        var configuration = SessionConfiguration()
        configuration.maximumStreamWindow = largestWindow ?? configuration.maximumStreamWindow
        self.dialer = End(.dialer, configuration: configuration, readBytes: readBytes)
        self.acceptor = End(.acceptor, configuration: configuration, readBytes: readBytes)
        self.dialer.attach(peerReceived: 0)
        self.acceptor.attach(peerReceived: 0)
        for _ in 0..<streams { self.dialer.addSource(self.dialer.open()) }
        // Until buffers, windows and pools have the size that they keep.
        for _ in 0..<256 { self.turn() }
    }

    /// One turn of both event loops: each source is read once, everything travels, and the answers come back, before the sources
    /// are read again. Returns how many bytes of data arrived.
    @discardableResult
    func turn() -> Int {
        self.sendData()
        return self.answer()
    }

    /// The dialer's half of a turn.
    func sendData() {
        self.dialer.readSources()
        self.dialer.pump(self.acceptor.take)
    }

    /// The acceptor's half: what it has taken is acknowledged, and gives new credit. Returns how many bytes that was.
    @discardableResult
    func answer() -> Int {
        let bytes = self.acceptor.consume()
        self.acceptor.pump(self.dialer.take)
        self.dialer.pump(self.acceptor.take)
        return bytes
    }

    /// Both ends acknowledge what is too little to be due. With a clock they would do that after 20 ms, and have their buffers back.
    func acknowledgeRest() {
        self.dialer.take(self.acceptor.session.lastAcknowledgement())
        self.acceptor.take(self.dialer.session.lastAcknowledgement())
    }

    /// The link breaks, and with what was written to it and not taken; a new one takes its place.
    func replaceLink() {
        self.dialer.detach()
        self.acceptor.detach()
        self.acceptor.attach(peerReceived: self.dialer.session.received)
        self.dialer.attach(peerReceived: self.acceptor.session.received)
    }
}
