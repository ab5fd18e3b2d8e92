import Identity
import NIOCore

@testable import TunnelTransport

/// Feeds either end of a dialled worker's handshake with any bytes, after some genuine messages.
package enum DialledWorkerCheck {
    private struct Outcome: Equatable {
        var events: [DialledWorkerHandshake.Event] = []
        var failure: DialledWorkerHandshake.Failure?
    }

    private static let key = AuthenticationKey(tokenID: "k", revealed: [UInt8](repeating: 6, count: 32))
    private static let serverNonce = [UInt8](repeating: 1, count: 32)
    private static let workerNonce = [UInt8](repeating: 2, count: 32)
    private static let context: String = "reverse c1 " + String(repeating: "01", count: 32) + String(repeating: "02", count: 32)
    private static let serverTag: [UInt8] = Self.key.tag(for: "server \(Self.context)")
    private static let workerTag: [UInt8] = Self.key.tag(for: "worker \(Self.context)")
    private static let offer: [UInt8] = Array("gotunnel-reverse/1".utf8) + Self.serverNonce + Array("\u{2}c1".utf8)
    /// An offer with the longest name, and 255 tags.
    private static let longestHandshake: Int = 18 + 32 + 256 + 1 + 255 * 16

    /// The body of the fuzz target. The first byte's lowest bit chooses the end, and its next two bits the number of genuine
    /// messages. The second byte is the size of a read, and the rest is the connection's bytes.
    package static func run(_ input: [UInt8]) -> String? {
        guard input.count >= 2 else { return nil }
        let isServer: Bool = input[0] & 1 == 1
        let messages: [[UInt8]] = isServer ? [Self.workerNonce, Self.workerTag, [1]] : [Self.offer, [1] + Self.serverTag]
        let steps = Int(input[0] >> 1 & 3)
        let genuine: [UInt8] = Array(messages.prefix(steps).joined())
        let bytes: [UInt8] = Array(input.dropFirst(2))

        var handshake = DialledWorkerHandshake(
            server: isServer ? "c1" : nil, nonce: isServer ? Self.serverNonce : Self.workerNonce)
        let before: Outcome = Self.feed(genuine, to: &handshake, readSize: 256)
        if let failure = before.failure { return "a genuine message was refused: \(failure)" }
        let isActivating: Bool = !isServer && steps == 3
        if isActivating { _ = handshake.activate() }
        var copy: DialledWorkerHandshake = handshake
        let whole: Outcome = Self.feed(bytes, to: &copy, readSize: bytes.count + 1)
        let split: Outcome = Self.feed(bytes, to: &handshake, readSize: Int(input[1]) + 1)

        // A read that fails returns no events.
        guard whole.failure == nil ? whole == split : whole.failure == split.failure else {
            return "the result depends on the reads"
        }
        if whole.failure == nil, bytes.count > Self.longestHandshake { return "still buffering after \(bytes.count) bytes" }
        let progress: [DialledWorkerHandshake.Event] = (before.events + split.events).filter {
            if case .send = $0 { false } else { true }
        }
        let allowed: [DialledWorkerHandshake.Event] = [.authenticated(server: "c1"), .activated]
        guard allowed.prefix(isServer || isActivating ? 2 : 1).starts(with: progress) else {
            return "events out of order: \(progress)"
        }
        let stream: [UInt8] = genuine + bytes
        let tag: [UInt8] = isServer ? Self.workerTag : Self.serverTag
        let hasTag: Bool = stream.indices.contains { stream[$0...].starts(with: tag) }
        return progress.isEmpty || hasTag ? nil : "authenticated without the other end's tag"
    }

    private static func feed(_ bytes: [UInt8], to handshake: inout DialledWorkerHandshake, readSize: Int) -> Outcome {
        var outcome = Outcome()
        do {
            for start in stride(from: 0, to: bytes.count, by: readSize) {
                outcome.events += try handshake.receive(ByteBuffer(bytes: bytes[start...].prefix(readSize)), keys: [Self.key])
            }
        } catch {
            outcome.failure = error
        }
        return outcome
    }
}
