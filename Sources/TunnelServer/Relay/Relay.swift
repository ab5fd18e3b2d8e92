import NIOCore
import TunnelTransport
import TunnelWire

/// Joins a stream that was asked for on one session with one on another, on the same event loop or not.
///
/// The far stream is asked for first: its refusal is the near one's, so that whoever asked can try elsewhere. Nothing is
/// passed on before the far end has said OPENED.
enum Relay {
    /// - Parameters:
    ///   - id: the stream on `near` that its other end asked for. Called on the loop of `near`.
    ///   - far: the session to pass it on to, with its environment.
    ///   - refused: called on the loop of `near` with what the far end said; nothing has been answered then.
    static func join(
        _ id: StreamID, of near: SessionDriver, to far: FarSession, as open: Open, refused: @escaping (Refusal) -> Void
    ) {
        let end = NearEnd(id, near, refused)
        let bound = NIOLoopBound(end, eventLoop: near.environment.eventLoop)
        StreamPair.make(
            near: near.environment, far: far.environment, onNear: { end.has($0) },
            onFar: { result in far.ask(open, for: result) { verdict in bound.run { $0.judged(verdict) } } })
    }

    /// A session that a stream is passed on to.
    struct FarSession: Sendable {
        let driver: NIOLoopBound<SessionDriver>
        let environment: NIOLoopBound<TransportEnvironment>

        /// To be made on the session's event loop.
        init(_ driver: SessionDriver) {
            let loop = driver.environment.eventLoop
            self.driver = NIOLoopBound(driver, eventLoop: loop)
            self.environment = NIOLoopBound(driver.environment, eventLoop: loop)
        }

        /// On the session's loop. `answer` is called once, there.
        fileprivate func ask(
            _ open: Open, for socket: Result<StreamSocket, Refusal>, answer: @escaping @Sendable (Refusal?) -> Void
        ) {
            let driver = self.driver.value
            // A client that does not answer is not here. Whoever asked can look elsewhere, or wait for it.
            let isOfClient = if case .service = open.destination { false } else { true }
            do throws(Refusal) {
                let socket = try socket.get()
                let asked = Asked()
                asked.id = try driver.request(open) { progress in
                    asked.patience?.cancel()
                    switch progress {
                    case .accepted: break
                    case .ended(.opened):
                        if let id = asked.id { driver.adopt(id, socket) }
                        answer(nil)
                    case .ended(.refused(let refusal)):
                        socket.abandon()
                        answer(refusal)
                    case .ended(.reset(let code)):
                        socket.abandon()
                        let isGone = isOfClient && code == .sessionEnded
                        answer(Refusal(isGone ? .notHere : .unreachable, "the stream was reset (\(code.label))"))
                    }
                }
                // The near end is gone before there was an answer.
                socket.onEarlyEnd = {
                    asked.patience?.cancel()
                    if let id = asked.id { driver.cancel(id) }
                    answer(Refusal(.unreachable, "whoever asked is gone"))
                }
                // ACCEPTED comes at once from whoever is there, however long the dial takes then.
                asked.patience = driver.environment.eventLoop.assumeIsolated().scheduleTask(in: Self.patience) {
                    guard let id = asked.id else { return }
                    driver.cancel(id)
                    socket.abandon()
                    answer(Refusal(isOfClient ? .notHere : .timedOut, "no answer to OPEN within 2 s"))
                }
            } catch {
                if case .success(let socket) = socket { socket.abandon() }
                answer(isOfClient && driver.isEnded ? Refusal(.notHere, error.reason) : error)
            }
        }

        private final class Asked {
            var id: StreamID?
            var patience: Scheduled<Void>?
        }

        private static let patience = TimeAmount.seconds(2)
    }

    /// The near half while the far one is being asked for, which counts as a dial.
    private final class NearEnd {
        private let id: StreamID
        private let driver: SessionDriver
        private let refused: (Refusal) -> Void
        private var socket: StreamSocket?
        private var isOpened = false
        private var isOver = false

        init(_ id: StreamID, _ driver: SessionDriver, _ refused: @escaping (Refusal) -> Void) {
            self.id = id
            self.driver = driver
            self.refused = refused
            driver.dials += 1
        }

        private func end() {
            self.isOver = true
            self.driver.dials -= 1
        }

        func has(_ result: Result<StreamSocket, Refusal>) {
            switch result {
            case .success(let socket):
                guard !self.isOver else { return socket.abandon() }
                self.socket = socket
                self.serve()
            case .failure(let refusal): self.judged(refusal)
            }
        }

        /// What the far end said; nil: OPENED.
        func judged(_ refusal: Refusal?) {
            guard !self.isOver else { return }
            if let refusal {
                self.end()
                self.socket?.abandon()
                self.refused(refusal)
            } else {
                self.isOpened = true
                self.serve()
            }
        }

        private func serve() {
            guard self.isOpened, let socket = self.socket else { return }
            self.end()
            self.driver.serve(self.id, with: socket)
        }
    }
}
