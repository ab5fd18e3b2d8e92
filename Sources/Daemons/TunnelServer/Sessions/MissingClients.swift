import Observability
import Synchronization

/// The clients whose session ended because no new link came. A worker that is cut off cannot be scraped, so its servers
/// have to say that it is.
final class MissingClients: Sendable {
    private let since = Mutex<[String: ContinuousClock.Instant]>([:])
    private static let memory = Duration.seconds(24 * 3_600)
    private static let capacity = 10_000

    func lost(_ client: String) { self.since.withLock { if $0.count < Self.capacity { $0[client] = .now } } }

    func found(_ client: String) { self.since.withLock { $0[client] = nil } }

    func observe(_ registry: MetricsRegistry, routing: RoutingTable, directory: ClusterDirectory) {
        let series = GaugeFamily(
            "gotunnel_client_missing", help: "1 for a client that was cut off and is not back.", in: registry)
        let total = registry.gauge("gotunnel_clients_missing", help: "Clients that were cut off and are not back.")
        registry.onScrape {
            let lost = self.since.withLock { since in
                since = since.filter { .now - $0.value < Self.memory && directory.owners(of: $0.key).isEmpty }
                return Set(since.keys)
            }
            let missing = lost.union(routing.offlineNodes).sorted()
            series.set(missing.map { ([("client", $0)], 1) })
            total.set(missing.count)
        }
    }
}
