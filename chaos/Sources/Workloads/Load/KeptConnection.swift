import NIOCore

/// A kept-alive HTTP/1.1 connection, redialled by the next request after it closes. Bound to its event loop.
final class KeptConnection {
    private let dialer: Dialer
    private var handler: ExchangeHandler?

    init(_ dialer: Dialer) { self.dialer = dialer }

    func perform(_ exchange: Exchange) {
        if let handler { return handler.enqueue(exchange) }
        let handler = ExchangeHandler(exchange, closesAfterResponse: false)
        self.handler = handler
        self.dialer.connect(handler).flatMap(\.closeFuture).assumeIsolated().whenComplete { result in
            self.handler = nil
            if case .failure(let error) = result { handler.fail(FailureText.of(error)) }
        }
    }
}
