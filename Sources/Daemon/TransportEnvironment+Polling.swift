import Logging
import TunnelTransport

extension TransportEnvironment {
    /// Lets the event loop poll between small messages. To be called on that loop.
    package func startPolling(logger: Logger) {
        self.poller.start { error in
            logger.warning("an event loop cannot poll, so round trips take longer", metadata: ["error": "\(error)"])
        }
    }
}
