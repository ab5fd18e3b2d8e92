import NIOCore
import TunnelSession
import TunnelWire

/// What the local connections of streams say.
extension SessionDriver: StreamSocketOwner {
    func socket(_ id: StreamID, read bytes: consuming ByteBuffer) -> Bool {
        // What fills a buffer is sent while the processor has it at hand, and the source need not stop reading.
        let isFull = bytes.readableBytes >= BufferPool.medium && self.link?.isFast == true
        // Nor does a question wait for company where there was none last time, as between a program and its only connection.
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
        // After a clean end the session may still have bytes of it to send, and sends them.
        if !isClean, self.session.isLive(id) {
            // A program that refuses a request often says why and resets at once. What the link takes now goes ahead of the RESET.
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
