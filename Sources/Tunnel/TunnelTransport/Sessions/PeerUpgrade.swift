import Support

/// How far the other end of a session has come with a live upgrade. Pure.
enum PeerUpgrade {
    case none
    /// The peer has closed its link, and said that it will return.
    case announced
    /// The new process has a link, which may not be ready for packets yet.
    case settling(until: Instant)

    private static let settlingTime: Duration = .seconds(3)

    mutating func linkAttached(now: Instant) {
        if case .announced = self { self = .settling(until: now + Self.settlingTime) }
    }

    func isUnderWay(now: Instant) -> Bool {
        switch self {
        case .none: false
        case .announced: true
        case .settling(let end): now < end
        }
    }
}
