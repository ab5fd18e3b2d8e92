import ClusterAPI
import Instruments
import Testing

@testable import TunnelServer

@Suite struct WorkerSeriesTests {
    private var ledger = FleetLedger(server: "c1", now: 1_000)

    private func lines() -> [String] {
        let (names, omitted): ([String], Int) = self.ledger.exported
        let readings: [String: WorkerSeries.Reading] = names.reduce(into: [:]) { $0[$1] = self.ledger.reading(of: $1) }
        let registry = MetricsRegistry()
        WorkerSeries(readings: readings, omitted: omitted).export(to: registry)
        return registry.exposition().split(separator: "\n").filter { !$0.hasPrefix("#") }.map(String.init)
    }

    private static func sample(isAttached: Bool, _ line: LineCounts) -> SessionSample {
        SessionSample(
            name: "w1", version: "0.9.0", address: "10.0.0.1:1", traffic: .init(received: 5, sent: 7), line: line,
            link: WorkerLink(isAttached: isAttached, roundTrip: 25_000), isSeen: isAttached)
    }

    @Test mutating func countsOutlastALinkAndItsRoundTripDoesNot() {
        let first: SessionSample = Self.sample(isAttached: true, LineCounts(segments: 9, retransmissions: 2))
        self.ledger.update([first], elsewhere: ["w2": ["c2"]], enrolled: ["w1", "w2"], now: 2_000)
        #expect(self.lines().filter { $0.contains("rtt") } == [#"gotunnel_client_rtt_seconds{client="w1"} 0.025"#])
        #expect(self.lines().contains(#"gotunnel_client_online{client="w2"} 1"#))
        #expect(self.lines().contains(#"gotunnel_client_links_lost_total{client="w2"} 0"#))
        let second: SessionSample = Self.sample(isAttached: false, LineCounts(segments: 1, lostLinks: 1))
        self.ledger.update([second], elsewhere: [:], enrolled: ["w1"], now: 3_000)
        let expected: [String] = [
            #"gotunnel_client_bytes_total{client="w1",direction="in"} 10"#,
            #"gotunnel_client_bytes_total{client="w1",direction="out"} 14"#,
            #"gotunnel_client_links_lost_total{client="w1"} 1"#, #"gotunnel_client_online{client="w1"} 0"#,
            #"gotunnel_client_retransmissions_total{client="w1"} 2"#, #"gotunnel_client_segments_total{client="w1"} 10"#,
            "gotunnel_clients_omitted 0",
        ]
        #expect(self.lines() == expected)
    }

    @Test mutating func aLargeFleetIsCutAndEnrolledWorkersComeFirst() {
        let enrolled: Set<String> = Set((1_000...2_000).map { "w\($0)" })
        self.ledger.update([], elsewhere: ["a": ["c2"]], enrolled: enrolled, now: 2_000)
        let lines: [String] = self.lines()
        let online: [String] = lines.filter { $0.hasPrefix("gotunnel_client_online") }
        #expect(online == (1_000..<2_000).map { "gotunnel_client_online{client=\"w\($0)\"} 0" })
        #expect(lines.last == "gotunnel_clients_omitted 2")
    }

    @Test func nothingIsCountedTwiceAndANewLinkBeginsAtZero() {
        var counter = LineCounter()
        for (segments, retransmissions) in [(10, 3), (20, 2), (30, 4)] {
            counter.read(segments: segments, retransmissions: retransmissions)
        }
        let first: LineCounts = counter.take()
        #expect(first == LineCounts(segments: 30, retransmissions: 4))
        counter.linkLost()
        counter.linkBegan()
        counter.read(segments: 5, retransmissions: 1)
        let second: LineCounts = counter.take()
        #expect(second == LineCounts(segments: 5, retransmissions: 1, lostLinks: 1))
    }
}
