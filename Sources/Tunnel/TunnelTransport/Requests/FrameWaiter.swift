import NIOCore
import TunnelWire

/// Reads the one frame that each end of a request link expects. Bound to the link's event loop.
final class FrameWaiter<Message: WirePayload>: LinkOwner {
    private var decoder = FrameDecoder()
    private var completion: ((Result<Message, HandshakeError>) -> Void)?
    private var timer: Scheduled<Void>?

    /// Calls `completion` once, and leaves the link open.
    static func wait(
        on link: LinkHandler, unread: ByteBuffer, timeout: TimeAmount, eventLoop: any EventLoop,
        completion: @escaping (Result<Message, HandshakeError>) -> Void
    ) {
        let waiter = FrameWaiter()
        waiter.completion = completion
        // The timer keeps the waiter alive: a link does not retain its owner.
        waiter.timer = eventLoop.assumeIsolated().scheduleTask(in: timeout) {
            waiter.finish(.failure(HandshakeError(.timeout, "no answer within \(timeout.text)")))
        }
        link.setOwner(waiter)
        waiter.link(link, received: unread)
    }

    private func finish(_ result: Result<Message, HandshakeError>) {
        let completion = self.completion.take()
        self.timer.take()?.cancel()
        completion?(result)
    }

    func link(_ link: LinkHandler, received bytes: ByteBuffer) {
        guard self.completion != nil else { return }
        self.decoder.feed(bytes)
        do {
            guard let frame = try self.decoder.next() else { return }
            self.finish(Result { () throws(HandshakeError) in try frame.handshake(Message.self).message })
        } catch {
            self.finish(.failure(.malformed(error)))
        }
    }

    func linkClosed(_ link: LinkHandler, cause: LinkLoss) { self.finish(.failure(HandshakeError(.disconnected, "\(cause)"))) }

    func linkReadCompleted(_ link: LinkHandler) {}
    func linkBecameWritable(_ link: LinkHandler) {}
}
