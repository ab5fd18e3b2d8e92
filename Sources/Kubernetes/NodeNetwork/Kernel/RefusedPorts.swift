import AdminModel
import Netlink

/// What the filter has refused, by port. Pure.
struct RefusedPorts: Sendable {
    /// The kernel's counters. Each starts again when the table is replaced, or its port has been quiet for ten minutes.
    private var recent: [TransportPort: Int] = [:]
    /// Packets that the metrics have not counted yet. Port 0 stands for all that exceed the limit.
    private var uncounted: [TransportPort: Int] = [:]

    /// A port scan must not create a series for every port.
    static let seriesLimit: Int = 64

    mutating func update(_ counts: [TransportPort: Int]) {
        for (port, count) in counts {
            let before = self.recent[port] ?? 0
            let hasSeries = self.uncounted[port] != nil || self.uncounted.count < Self.seriesLimit
            self.uncounted[hasSeries ? port : TransportPort(transport: port.transport, number: 0), default: 0] +=
                count < before ? count : count - before
        }
        self.recent = counts
    }

    mutating func takeUncounted() -> [TransportPort: Int] {
        defer { self.uncounted = self.uncounted.mapValues { _ in 0 } }
        return self.uncounted
    }

    /// The most frequent first.
    var routes: [NodeRoute] {
        self.recent.sorted { ($1.value, $0.key.number) < ($0.value, $1.key.number) }.map { port, count in
            NodeRoute(
                .other("\(port)", via: .filter), .refusedPort,
                "refused \(count) \(count == 1 ? "packet" : "packets") from workers; to admit the port, run gotunnelctl "
                    + "settings edit on a controller and add it to kubernetes: {allow_ports: [\(port.number)]}")
        }
    }
}
