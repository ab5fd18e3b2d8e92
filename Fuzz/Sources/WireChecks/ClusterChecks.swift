import ClusterAPI
import ClusterCore
import NIOCore
import TunnelWire

/// Decodes what peers tell each other, encodes what came out and decodes that again: nothing may crash, change or grow.
package enum ClusterChecks {
    /// The body of the fuzz target: the input is one message of a control link or of a data session.
    package static func message(_ input: [UInt8]) -> String? {
        var payload = ByteBuffer(bytes: input)
        if let report = try? FleetReport(message: payload) {
            return Self.roundTrip(report, limit: input.count, \.message, FleetReport.init(message:)) ?? Self.merge(report)
        }
        if let ping = try? PingMessage(message: payload) {
            return Self.roundTrip(ping, limit: input.count, \.message, PingMessage.init(message:))
        }
        guard let message = try? ClusterMessage(reading: &payload) else { return nil }
        func encode(_ message: ClusterMessage) -> ByteBuffer {
            var buffer = ByteBuffer()
            message.write(into: &buffer)
            return buffer
        }
        return Self.roundTrip(message, limit: input.count - payload.readableBytes, encode) { encoded in
            var rest = encoded
            let again = try ClusterMessage(reading: &rest)
            return rest.readableBytes == 0 ? again : nil
        }
    }

    /// - Parameter limit: the bytes that `message` was decoded from.
    private static func roundTrip<Message: Equatable>(
        _ message: Message, limit: Int, _ encode: (Message) -> ByteBuffer, _ decode: (ByteBuffer) throws -> Message?
    ) -> String? {
        let encoded = encode(message)
        guard encoded.readableBytes <= limit else { return "a message grew when it was encoded: \(message)" }
        guard let again = try? decode(encoded) else { return "a message does not decode as it was encoded: \(message)" }
        guard again == message else { return "a message changed when it was encoded and decoded: \(message), then \(again)" }
        return nil
    }

    /// Merges all histories as if they were of one worker. The result must absorb them, and be fit to pass on.
    private static func merge(_ report: FleetReport) -> String? {
        func absorb(into history: inout WorkerHistory) {
            for item in report.items { history.merge(item.history, now: 1_800_000_000_000) }
        }
        var merged = WorkerHistory()
        absorb(into: &merged)
        var again = merged
        absorb(into: &again)
        guard again == merged, again.totalTraffic == merged.totalTraffic else { return "a second merge changed \(merged)" }
        let item = FleetReport.Item(name: "w", history: merged, link: WorkerLink(isAttached: true))
        let passedOn = FleetReport(sequence: 0, items: [item])
        let limit = FleetReport(sequence: 0).message.readableBytes + item.size
        return Self.roundTrip(passedOn, limit: limit, \.message, FleetReport.init(message:))
    }
}
