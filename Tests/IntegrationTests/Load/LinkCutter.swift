import Support

/// Cuts the link of a pair at random byte counts, from a seed: resets, ends and silences in turn, some while the link that
/// replaces the last one is still shaking hands.
struct LinkCutter: Sendable {
    struct Outcome: Sendable {
        var all = 0
        /// Cuts of a link that carried the session: each needs a resume.
        var ofLinks = 0
        var byKind: [String: Int] = [:]
    }

    private let proxy: BreakableProxy
    private let fuses: [BreakableProxy.Fuse]

    /// More than any handshake takes in either direction, so that a link which has passed this much carries the session.
    private static let handshakeBytes = 8_192

    /// The proxy makes the cuts by itself, so that no transfer can outrun them.
    ///
    /// - Parameter volume: bytes that will pass in each direction; the cuts are spread over the first third of them, because one
    ///   direction may be ahead of the other.
    init(proxy: BreakableProxy, cuts: Int, volume: Int, seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        let gap = max(4_096, volume / 3 / cuts)
        self.proxy = proxy
        self.fuses = (0..<cuts).map { number in
            let direction: BreakableProxy.Direction = Bool.random(using: &random) ? .toServer : .toClient
            let isEarly = Int.random(in: 0..<8, using: &random) == 0
            let counts = isEarly ? 1...1_500 : (Self.handshakeBytes + 1)...(Self.handshakeBytes + 2 * gap)
            return .init(left: Int.random(in: counts, using: &random), direction: direction, how: .allCases[number % 3])
        }
        try await proxy.lay(self.fuses)
    }

    /// No more cuts. Says which were made.
    func stop() async throws -> Outcome {
        let blown = self.fuses.dropLast(try await self.proxy.lay([]))
        return Outcome(
            all: blown.count, ofLinks: blown.count { $0.left > Self.handshakeBytes },
            byKind: blown.reduce(into: [:]) { $0["\($1.how)", default: 0] += 1 })
    }
}
