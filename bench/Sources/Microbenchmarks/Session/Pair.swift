import TunnelSession
import TunnelWire

/// Two sessions on a zero-latency link. The dialer's programs send as fast as flow control allows.
final class Pair {
    let dialer: End
    let acceptor: End

    /// - Parameters:
    ///   - streams: the number of streams that send continuously.
    ///   - readBytes: the maximum size of each read, in bytes.
    ///   - largestWindow: the maximum window of a stream, in bytes.
    init(streams: Int = 0, readBytes: Int = Limits.framePayload, largestWindow: Int? = nil) {
        var configuration = SessionConfiguration()
        // The limit on data in flight would wait for a delayed ACK, and the clock is stopped. The path is measured all the same.
        configuration.isLowLatency = false
        configuration.maximumStreamWindow = largestWindow ?? configuration.maximumStreamWindow
        self.dialer = End(.dialer, configuration: configuration, readBytes: readBytes)
        self.acceptor = End(.acceptor, configuration: configuration, readBytes: readBytes)
        self.dialer.attach(peerReceived: 0)
        self.acceptor.attach(peerReceived: 0)
        for _ in 0..<streams { self.dialer.addSource(self.dialer.open()) }
        // Warms up until buffers, windows and pools have reached their steady-state size.
        for _ in 0..<256 { self.turn() }
    }

    /// One turn of both event loops: each source is read once, and all data and replies are delivered before the next read.
    /// Returns the number of data bytes received.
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

    /// The acceptor's half: acknowledges the consumed data and grants credit. Returns the number of bytes.
    @discardableResult
    func answer() -> Int {
        let bytes = self.acceptor.consume()
        self.acceptor.pump(self.dialer.take)
        self.dialer.pump(self.acceptor.take)
        return bytes
    }

    /// Both ends acknowledge the bytes below the ACK threshold. With a running clock they would do so after 20 ms, which frees
    /// their buffers.
    func acknowledgeRest() {
        self.dialer.take(self.acceptor.session.lastAcknowledgement())
        self.acceptor.take(self.dialer.session.lastAcknowledgement())
    }

    /// Breaks the link, losing the data in flight, and attaches a new one.
    func replaceLink() {
        self.dialer.detach()
        self.acceptor.detach()
        self.acceptor.attach(peerReceived: self.dialer.session.received)
        self.dialer.attach(peerReceived: self.acceptor.session.received)
    }
}
