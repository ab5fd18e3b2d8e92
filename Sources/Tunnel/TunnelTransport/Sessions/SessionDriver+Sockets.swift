import NIOCore
import TunnelSession
import TunnelWire

/// Events from the streams' local connections.
extension SessionDriver: StreamSocketOwner {
    func socket(_ id: StreamID, read bytes: consuming ByteBuffer) -> Bool {
        // Send a full buffer at once, while it is in the CPU cache, so the source can keep reading.
        let isFull = bytes.readableBytes >= BufferPool.medium && self.link?.isFast == true
        // Also skip batching if the previous iteration had a single read, as with one request/response connection.
        self.reads += 1
        let isAlone = self.reads == 1 && self.wasReadOnce && !self.isPumpPlanned
        let mayReadOn = self.session.send(id, bytes, pool: self.environment.pool)
        if isFull || isAlone, !self.isPumping, !self.isReadingLink { self.pump() } else { self.planPump() }
        return mayReadOn
    }

    func socketFinished(_ id: StreamID) {
        self.session.finish(id)
        self.planPump()
    }

    func socket(_ id: StreamID, consumed bytes: Int) {
        self.session.consumed(id, bytes)
        self.planPump()
    }

    func socketClosed(_ id: StreamID, isClean: Bool) {
        guard let stream = self.locals.removeValue(forKey: id) else { return }
        // After a clean close the session still sends the stream's remaining bytes.
        if !isClean, self.session.isLive(id) {
            // Servers often send an error and reset at once. Write what the link accepts now, ahead of the RESET.
            if !self.isReadingLink, self.session.hasUndeliveredData(id) {
                self.pump()
            }
            self.environment.metrics.reset(.connectionReset)
            self.session.reset(id, .connectionReset)
        }
        stream.report?(.ended(.reset(.connectionReset)))
        self.planPump()
    }
}
