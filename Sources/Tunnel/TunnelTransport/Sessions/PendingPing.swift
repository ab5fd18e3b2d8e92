import Support

/// An operator's probe that waits for its PONG.
final class PendingPing {
    let sent: Instant
    var completion: ((PingResult) -> Void)?

    init(sent: Instant, completion: @escaping (PingResult) -> Void) {
        (self.sent, self.completion) = (sent, completion)
    }
}

package enum PingResult: Sendable {
    case answered(after: Duration)
    case failed(String)

    package var roundTrip: Duration? { if case .answered(let time) = self { time } else { nil } }
    package var reason: String? { if case .failed(let reason) = self { reason } else { nil } }
}
