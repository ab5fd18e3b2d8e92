import ClusterAPI
import NIOCore
import Support
import Testing
import TunnelWire

@Suite struct ReportFramesTests {
    private static let measurement = PathMeasurement(Throughput(rate: 1, loss: 2, bottleneck: .loss), roundTrip: 3, time: 4)
    private static let report = DaemonReport(findings: [.init("a", "b")], paths: [.init(to: "w2", Self.measurement)])

    private static func hex(_ buffer: ByteBuffer) -> String { buffer.hexDump(format: .compact) }

    @Test func usageHasItsDocumentedBytes() throws {
        let usage = LinkUsage(sent: Self.measurement.throughput, received: Throughput(rate: 5))
        #expect(Self.hex(usage.frame()) == "00000000b400001a" + "00000000000000010000000202" + "0000000000000005ffffffff00")
        #expect(try ControlMessage(.usage, payload: usage.payload()) == .usage(usage))
    }

    @Test func reportHasItsDocumentedBytes() throws {
        var frame = WorkerReport(Self.report, time: 6)
        (frame.directSent, frame.directReceived) = (7, 8)
        let counts = "0000000000000006" + "0000000000000007" + "0000000000000008"
        let path = "027732" + "00000000000000010000000202" + "00000003" + "0000000000000004"
        #expect(Self.hex(frame.payload()) == counts + "01" + "01610162" + "01" + path)
        #expect(try ControlMessage(.report, payload: frame.payload()) == .report(frame))
    }

    @Test func aReportIsBoundedAndPrintable() {
        let paths = (1...40).map {
            DaemonReport.Path(to: "w\($0)", PathMeasurement(Throughput(rate: UInt64($0)), roundTrip: 0, time: 0))
        }
        let finding = DaemonReport.Finding("\u{1b}[2J", String(repeating: "x", count: 999))
        let report = DaemonReport(findings: Array(repeating: finding, count: 20), paths: paths)
        #expect(report.findings.map(\.subject) == Array(repeating: "?[2J", count: 7) + [""])
        #expect(report.findings.first?.message.count == 200)
        #expect(report.findings.last?.message == "and 13 more; run gotunnelctl doctor there")
        #expect(report.paths.map(\.destination) == (25...40).reversed().map { "w\($0)" })
    }

    @Test(arguments: [(1_004, 999_000), (0, 1_000_000), (1 << 47, 400_000)] as [(Int64, Int64)])
    func onlyTheAgeOfAMeasurementIsBelieved(sent: Int64, time: Int64) {
        #expect(Self.report.shifted(from: sent, to: 1_000_000).paths.map(\.measurement.time) == [time])
    }

    @Test func aResolutionComesLast() throws {
        var answer = Introductions(isEnabled: true)
        answer.resolution = .init(lookup: "a", name: "b", address: 3, isWorker: true)
        #expect(Self.hex(answer.payload()) == "0d0000" + "000000000000" + "01610162" + "0000000301")
        #expect(try ControlMessage(.introductions, payload: answer.payload()) == .introductions(answer))
    }

    @Test func legsFollowTheResolutionAndOnlyTheirAgeIsBelieved() throws {
        var answer = Introductions(isEnabled: true)
        answer.resolution = .init(lookup: "a", name: "b", address: 3, isWorker: true)
        let measurement = PathMeasurement(Throughput(rate: 1, bottleneck: .congestion), roundTrip: 2, time: 4_000)
        answer.resolution?.legs = RemoteLegs([MeasuredLeg(from: "b", to: "c", measurement)], time: 5_000)
        #expect(Self.hex(answer.payload()).hasPrefix("0d0000000000000000016101620000000303"))
        #expect(try ControlMessage(.introductions, payload: answer.payload()) == .introductions(answer))
        #expect(answer.resolution?.legs?.shifted(to: 90_000).map(\.measurement.time) == [89_000])
    }

    @Test func detailsComeLast() throws {
        let plain = FleetReport(
            sequence: 1,
            items: ["w1", "w2"].map { .init(name: $0, history: WorkerHistory(), link: WorkerLink(isAttached: true)) })
        var detailed = plain
        detailed.own = Self.report
        detailed.items[1].link?.details.fromWorker = Self.measurement
        detailed.items[1].link?.details.report = Self.report
        #expect(detailed.message.readableBytesView.starts(with: plain.message.readableBytesView))
        #expect(try FleetReport(message: detailed.message) == detailed)
        #expect(try FleetReport(message: plain.message) == plain)
    }

    @Test(
        arguments: [
            ("gotunnel/0.4.0", "gotunnel/0.4.0", nil), ("gotunnel/0.5.0 (0.5.0+3.gabc)", "gotunnel/0.5.0", "0.5.0+3.gabc"),
            ("other (x)", "other (x)", nil), ("gotunnel/ )", "gotunnel/ )", nil),
        ] as [(String, String, String?)])
    func theBuildIsToldFromTheVersion(software: String, version: String, build: String?) {
        #expect(Version.parts(of: software).version == version)
        #expect(Version.parts(of: software).build == build)
    }
}
