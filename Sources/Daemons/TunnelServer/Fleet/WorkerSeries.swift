import ClusterAPI
import Instruments

/// The metrics that a server has for each worker.
///
/// Only `isOnline` is about the whole cluster. The rest is about this process's own links, so that the counters of all servers
/// add up.
struct WorkerSeries: Sendable {
    struct Reading: Equatable, Sendable {
        var isOnline: Bool = false
        /// In microseconds; 0 without a link, or until it is measured.
        var roundTrip: UInt32 = 0
        var traffic = WorkerHistory.Traffic()
        var line = LineCounts()
    }

    private typealias Series = [(labels: MetricsRegistry.Labels, value: Double)]

    /// Each worker costs Prometheus seven series for each server.
    static let workerLimit: Int = 1_000

    var readings: [String: Reading] = [:]
    /// The workers beyond the limit.
    var omitted: Int = 0

    /// All servers choose alike, or their sums would be partial. A shared token can bring any number of names, so those come last.
    static func choose(enrolled: Set<String>, others: Set<String>) -> (names: [String], omitted: Int) {
        let all: [String] = enrolled.sorted() + others.subtracting(enrolled).sorted()
        return (Array(all.prefix(Self.workerLimit)), max(0, all.count - Self.workerLimit))
    }

    func export(to registry: MetricsRegistry) {
        func series(_ more: MetricsRegistry.Labels = [], _ value: (Reading) -> Double?) -> Series {
            self.readings.compactMap { name, reading in value(reading).map { ([("client", name)] + more, $0) } }
        }
        registry.replace(
            "gotunnel_client_online", .gauge, help: "1 while a worker has a link with any server, else 0.",
            with: series { $0.isOnline ? 1 : 0 })
        registry.replace(
            "gotunnel_client_rtt_seconds", .gauge, help: "Round trip of a worker's link with this server.",
            with: series { $0.roundTrip == 0 ? nil : Double($0.roundTrip) / 1e6 })
        let received: Series = series([("direction", "in")]) { Double($0.traffic.received) }
        let sent: Series = series([("direction", "out")]) { Double($0.traffic.sent) }
        registry.replace("gotunnel_client_bytes_total", .counter, help: "Bytes from and to a worker.", with: received + sent)
        registry.replace(
            "gotunnel_client_segments_total", .counter, help: "TCP segments that this server has sent to a worker.",
            with: series { Double($0.line.segments) })
        registry.replace(
            "gotunnel_client_retransmissions_total", .counter, help: "TCP segments that this server has sent to a worker again.",
            with: series { Double($0.line.retransmissions) })
        registry.replace(
            "gotunnel_client_links_lost_total", .counter, help: "A worker's links with this server that broke or timed out.",
            with: series { Double($0.line.lostLinks) })
        registry.gauge("gotunnel_clients_omitted", help: "Workers beyond the limit, which have no series of their own.")
            .set(self.omitted)
    }
}
