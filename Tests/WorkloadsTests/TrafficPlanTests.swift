import Foundation
import NIOCore
import Testing

@testable import Workloads

@Suite("Traffic plans and results")
struct TrafficPlanTests {
    @Test("streams finish spread over the range, the first and the last at its ends")
    func finishes() throws {
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        let plan = StreamsPlan(
            forward: address, count: 3, duration: .seconds(9), finishAfter: .seconds(5) ... .seconds(15), seed: 1)
        #expect((1...3).map(plan.finish) == [.seconds(5), .seconds(10), .seconds(15)])
        #expect(StreamsPlan(forward: address, count: 3, duration: .seconds(9), seed: 1).finish(2) == nil)
    }

    @Test("the longest gap is found with its start")
    func gaps() {
        var meter = GapMeter()
        for time in [100, 110, 150, 170, 190] { meter.note(.uptimeNanoseconds(UInt64(time))) }
        #expect(meter.longest == .nanoseconds(40))
        #expect(meter.longestBegan == .uptimeNanoseconds(110))
    }

    @Test("result files are snake case with every key, and can be read back")
    func files() throws {
        let request = RequestResult(
            path: .control, atMs: 5, tookMs: 1.5, connectedMs: nil, tlsMs: nil, ok: false, error: "why", server: nil)
        let requests = RequestsReport(startedAtMs: 1, intervalMs: 10, requests: [request])
        let stream = StreamResult(
            id: 1, server: nil, openedAtMs: nil, endedAtMs: 3, end: .failed, bytesUp: 0, bytesDown: 0, longestGapMs: 0,
            longestGapAtMs: nil, error: "refused")
        let streams = StreamsReport(startedAtMs: 1, streams: [stream], stallsMs: [0.5])
        #expect(
            try text(requests) == """
                {"interval_ms":10,"requests":[{"at_ms":5,"connected_ms":null,"error":"why","ok":false,"path":"control",\
                "server":null,"tls_ms":null,"took_ms":1.5}],"started_at_ms":1}
                """)
        #expect(
            try text(streams) == """
                {"stalls_ms":[0.5],"started_at_ms":1,"streams":[{"bytes_down":0,"bytes_up":0,"end":"failed","ended_at_ms":3,\
                "error":"refused","harm":null,"id":1,"longest_gap_at_ms":null,"longest_gap_ms":0,"opened_at_ms":null,\
                "server":null}]}
                """)
        #expect(try roundTrip(requests) == requests)
        #expect(try roundTrip(streams) == streams)
    }

    private func text(_ report: some Encodable) throws -> String {
        try onFile(report) { try String(contentsOf: $0, encoding: .utf8) }
    }

    private func roundTrip<Report: Codable>(_ report: Report) throws -> Report {
        try onFile(report) { try TrafficFile.read(Report.self, from: $0.path) }
    }

    private func onFile<Result>(_ report: some Encodable, _ body: (URL) throws -> Result) throws -> Result {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("traffic-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        try TrafficFile.write(report, to: file.path)
        return try body(file)
    }
}
