import Foundation
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import Workloads

/// Damage that TLS cannot see, because it happens to whole messages above it.
@Suite("Verification of HTTP bodies")
struct HTTPIntegrityTests {
    /// A body's blocks in arrival order, where 3 is the trailer, and the expected error.
    static let bodies: [([Int], Observation.Harm?)] = [
        ([0, 1, 2, 3], nil), ([0, 2, 3], .lost), ([0, 1, 3], .lost), ([0, 1, 2], .lost), ([0, 1, 1, 2, 3], .repeated),
        ([0, 2, 1, 3], .reordered),
    ]

    private static func blocks(
        _ order: [Int], of pattern: Pattern = Pattern(named: "id"), from offset: UInt64 = 0
    ) -> [ByteBuffer] {
        var writer = PatternWriter(pattern, from: offset)
        var blocks = (0..<3).map { _ in writer.next(EventClock.eventSize) }
        blocks.append(writer.trailer)
        return order.map { blocks[$0] }
    }

    @Test(arguments: bodies)
    func response(_ order: [Int], _ harm: Observation.Harm?) {
        var failures: [String?] = []
        let exchange = Exchange(.list(id: "id", blocks: 1), due: .now(), timeout: .seconds(1), loop: EmbeddedEventLoop()) {
            failures.append($1)
        }
        exchange.read(.head(HTTPResponseHead(version: .http1_1, status: .ok)))
        for block in Self.blocks(order) { exchange.read(.body(block)) }
        exchange.read(.end(nil))
        #expect(exchange.mismatch?.damage.harm == harm && failures.map { $0 == nil } == [harm == nil])
    }

    @Test func anErrorStatusIsAFailureAndNoDamage() {
        var failure: String?
        let exchange = Exchange(.echo(id: "id"), due: .now(), timeout: .seconds(1), loop: EmbeddedEventLoop()) { failure = $1 }
        exchange.read(.head(HTTPResponseHead(version: .http1_1, status: .serviceUnavailable)))
        exchange.read(.body(ByteBuffer(string: "busy")))
        exchange.read(.end(nil))
        #expect(failure == "status 503: busy" && exchange.mismatch == nil)
    }

    @Test(arguments: bodies)
    func upload(_ order: [Int], _ harm: Observation.Harm?) throws {
        let (statuses, harms) = try self.upload([order])
        #expect(statuses == [harm == nil ? .ok : .unprocessableEntity] && harms == [harm].compactMap { $0 })
    }

    @Test func aReplayedUploadIsRepeated() throws {
        #expect(try self.upload([[0, 1, 2, 3], [0, 1, 2, 3]]).harms == [.repeated])
    }

    @Test func aWatchThatSkipsAnEventRecordsTheLossAndResumesBeforeIt() throws {
        let records = try LoadTests.Records()
        let (recorder, loop) = (try records.recorder("worker-1"), EmbeddedEventLoop())
        var channels: [EmbeddedChannel] = []
        let log = StreamLog(.watch, http: "2", recorder, FlowMeter(), loop: loop) {}
        let watch = WatchStream(clock: EventClock(interval: .seconds(1)), log: log) { handler, _ in
            channels.append(EmbeddedChannel(handler: handler, loop: loop))
        }
        func requestedEvent() throws -> UInt64 {
            let channel = try #require(channels.last)
            try channel.connect(to: loopback()).wait()
            guard case .head(let head)? = try channel.readOutbound(as: HTTPClientRequestPart.self),
                case .watch(let from)? = ApiPath(head.uri)
            else { throw WorkloadError("no watch request") }
            return from
        }
        watch.start()
        let first = try requestedEvent()
        try channels[0].writeInbound(HTTPClientResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)))
        for event in Self.blocks([0, 2], of: EventClock.pattern, from: EventClock.offset(of: first + 1)) {
            try channels[0].writeInbound(HTTPClientResponsePart.body(event))
        }
        loop.run()
        #expect(try channels.count == 2 && requestedEvent() == first + 1)
        watch.stop()
        loop.run()
        recorder.finish()
        #expect(try records.all("worker-1").compactMap(\.harm) == [.lost])
    }

    private func upload(_ bodies: [[Int]]) throws -> (statuses: [HTTPResponseStatus], harms: [Observation.Harm]) {
        let records = try LoadTests.Records()
        let (recorder, channel) = (try records.recorder("apiserver-1"), EmbeddedChannel())
        try channel.pipeline.syncOperations.addHandler(
            ApiHandler(ServerSide(recorder, on: channel.eventLoop), clock: EventClock(interval: .seconds(1)), http: "1.1"))
        for order in bodies {
            let head = HTTPRequestHead(version: .http1_1, method: .POST, uri: ApiPath.upload(id: "id").uri)
            for part in [HTTPServerRequestPart.head(head)] + Self.blocks(order).map({ .body($0) }) + [.end(nil)] {
                try channel.writeInbound(part)
            }
        }
        var statuses: [HTTPResponseStatus] = []
        while let part = try channel.readOutbound(as: HTTPServerResponsePart.self) {
            if case .head(let head) = part { statuses.append(head.status) }
        }
        recorder.finish()
        return (statuses, try records.all("apiserver-1").compactMap(\.harm))
    }
}
