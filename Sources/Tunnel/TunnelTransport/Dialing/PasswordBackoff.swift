import Addresses
import Support

/// Decides when a password that a proxy has refused is sent again. Sans-IO.
///
/// The directory behind a proxy commonly locks an account after five wrong passwords within half an hour. Refusals of concurrent
/// dials count one by one, and afterwards only one dial at a time tries the password.
struct PasswordBackoff: Sendable {
    private struct Refusals {
        /// Including the password.
        var proxy: ProxyURL
        var error: HandshakeError
        var count: Int
        var retryAt: Instant
        var isRetrying = false
    }

    /// After the first, the second and every later refusal.
    private static let pauses: [Duration] = [.seconds(2 * 60), .seconds(8 * 60), .seconds(32 * 60)]

    private var refusals: Refusals?

    var isActive: Bool { self.refusals != nil }

    /// Nil if a dial may use the proxy, which must then call `finished`. Otherwise the error that it fails with.
    mutating func objection(to proxy: ProxyURL, now: Instant) -> HandshakeError? {
        guard let refusals = self.refusals, refusals.proxy == proxy else { return nil }
        if now >= refusals.retryAt, !refusals.isRetrying {
            self.refusals?.isRetrying = true
            return nil
        }
        return Self.explained(refusals, now: now)
    }

    /// - Parameter error: nil if the dial gave a link.
    /// - Returns: the error to report.
    mutating func finished(through proxy: ProxyURL, with error: HandshakeError?, now: Instant) -> HandshakeError? {
        let earlier = self.refusals?.proxy == proxy ? self.refusals : nil
        guard let error, error.isProxyPasswordRefused else {
            if earlier != nil { self.refusals?.isRetrying = false }
            if earlier != nil, error == nil { self.refusals = nil }
            return error
        }
        let count = min((earlier?.count ?? 0) + 1, Self.pauses.count)
        let refusals = Refusals(proxy: proxy, error: error, count: count, retryAt: now + Self.pauses[count - 1])
        self.refusals = refusals
        return Self.explained(refusals, now: now)
    }

    private static func explained(_ refusals: Refusals, now: Instant) -> HandshakeError {
        let minutes = max(1, Int(((refusals.retryAt - now).inSeconds / 60).rounded(.up)))
        var error = refusals.error
        error.detail += "; to keep the account from being locked, the next attempt is in \(minutes) min or after a reload"
        return error
    }
}
