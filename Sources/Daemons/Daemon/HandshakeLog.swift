import Logging
import Observability
import Systemd
import TunnelTransport

/// Logs failed handshakes, at most once a minute for each kind and address, so that remote machines cannot flood the log.
package struct HandshakeLog: HandshakeObserver {
    private let logger: Logger
    private let limiter = OncePer(interval: .seconds(60))

    package init(logger: Logger) { self.logger = logger }

    package func handshakeFailed(_ error: HandshakeError, address: String) {
        let host = address.lastIndex(of: ":").map { String(address[..<$0]) } ?? address
        guard let suppressed = self.limiter.admit(kind: error.failure.rawValue, source: host) else { return }
        let isRefused = [.authentication, .forbidden, .version].contains(error.failure)
        let event: Logger.Metadata = isRefused ? .event(.clientRefused) : [:]
        // `unwanted` is routine: a client has reached the same server through a second address.
        self.logger.log(
            level: error.failure == .unwanted ? .debug : .warning, "handshake failed",
            metadata: event.merging([
                "address": "\(address)", "reason": "\(error.failure.rawValue)", "detail": "\(error.detail)",
                "suppressed": "\(suppressed)",
            ]) { $1 })
    }
}
