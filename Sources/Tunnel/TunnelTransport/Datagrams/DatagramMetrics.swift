import CoreMetrics
import TunnelSession

/// The metrics of flows and their datagrams.
final class DatagramMetrics: Sendable {
    let flows = Meter(label: "gotunnel_flows")
    let flowsOpened = Counter(label: "gotunnel_flows_opened_total")
    private let received = Counter(label: "gotunnel_datagrams_total", dimensions: [("direction", "in")])
    private let sent = Counter(label: "gotunnel_datagrams_total", dimensions: [("direction", "out")])
    private let drops: [DatagramDrop: Counter] = DatagramMetrics.byReason("gotunnel_datagrams_dropped_total")
    private let ends: [FlowEnd: Counter] = DatagramMetrics.byReason("gotunnel_flows_ended_total")

    func dropped(_ reason: DatagramDrop, _ count: Int = 1) {
        if count > 0 { self.drops[reason]?.increment(by: count) }
    }

    func ended(_ reason: FlowEnd) { self.ends[reason]?.increment() }

    func add(_ counts: DatagramCounts) {
        self.received.increment(by: counts.received)
        self.sent.increment(by: counts.sent)
        for (reason, count) in counts.dropped { self.dropped(reason, count) }
    }

    private static func byReason<Reason: CaseIterable & Hashable & RawRepresentable<String>>(_ name: String) -> [Reason: Counter]
    {
        Dictionary(
            uniqueKeysWithValues: Reason.allCases.map { ($0, Counter(label: name, dimensions: [("reason", $0.rawValue)])) })
    }
}
