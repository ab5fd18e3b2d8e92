import CoreMetrics
import TunnelSession

/// Created at its first use, so that a daemon without the node network has no such series.
package final class PacketMetrics: Sendable {
    package static let shared = PacketMetrics()

    package let read = Counter(label: "gotunnel_packets_total", dimensions: [("direction", "out")])
    package let written = Counter(label: "gotunnel_packets_total", dimensions: [("direction", "in")])
    let lanes = Meter(label: "gotunnel_lanes")
    let lanePackets = Counter(label: "gotunnel_lane_packets_total")
    let laneMoves = Counter(label: "gotunnel_lane_moves_total")
    private let drops = Dictionary(
        uniqueKeysWithValues: PacketDrop.allCases.map {
            ($0, Counter(label: "gotunnel_packets_dropped_total", dimensions: [("reason", $0.rawValue)]))
        })

    package func dropped(_ reason: PacketDrop, _ count: Int = 1) { self.drops[reason]?.increment(by: count) }
}
