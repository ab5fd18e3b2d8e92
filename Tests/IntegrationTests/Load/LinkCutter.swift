import Support
import TestKit

/// Breaks a pair's link at seeded random byte counts, by reset, FIN and silence in turn, sometimes during the handshake of
/// the replacement link.
struct LinkCutter: Sendable {
    struct Outcome: Sendable {
        var all = 0
        /// Breaks of an established link, each of which needs a resumption.
        var ofLinks = 0
        var byKind: [String: Int] = [:]
    }

    private let proxy: FaultProxy
    private let triggers: [FaultProxy.Trigger]

    /// More than a handshake takes in either direction.
    private static let handshakeBytes = 8_192

    /// The proxy counts the bytes itself, so no transfer can outrun the breaks.
    ///
    /// - Parameter volume: the bytes that will pass in each direction. The breaks fall within the first tenth, because one
    ///   direction may be ahead of the other.
    init(proxy: FaultProxy, cuts: Int, volume: Int, seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        let gap = max(4_096, volume / 10 / cuts)
        self.proxy = proxy
        self.triggers = (0..<cuts).map { number in
            let direction: FaultProxy.Direction = Bool.random(using: &random) ? .toServer : .toClient
            let isEarly = Int.random(in: 0..<8, using: &random) == 0
            let counts = isEarly ? 1...1_500 : (Self.handshakeBytes + 1)...(Self.handshakeBytes + 2 * gap)
            return .init(bytes: Int.random(in: counts, using: &random), direction: direction, how: .allCases[number % 3])
        }
        try await proxy.setTriggers(self.triggers)
    }

    /// Cancels the remaining breaks and reports those that happened.
    func stop() async throws -> Outcome {
        let fired = self.triggers.dropLast(try await self.proxy.setTriggers([]))
        return Outcome(
            all: fired.count, ofLinks: fired.count { $0.bytes > Self.handshakeBytes },
            byKind: fired.reduce(into: [:]) { $0["\($1.how)", default: 0] += 1 })
    }
}
