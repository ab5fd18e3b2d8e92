import AdminModel
import Netlink

/// What the filter has refused, by port. Pure.
struct RefusedPorts: Sendable {
    struct Port: Sendable, Hashable {
        var transport: Statement.Transport
        var number: Int
    }

    /// The kernel's counters. Each starts again when the table is replaced, or its port has been quiet for ten minutes.
    private var recent: [Port: Int] = [:]
    /// Packets that the metrics have not counted yet. Port 0 stands for all that exceed the limit.
    private var uncounted: [Port: Int] = [:]

    /// A port scan must not create a series for every port.
    static let seriesLimit: Int = 64

    mutating func update(_ counts: [Port: Int]) {
        for (port, count) in counts {
            let before = self.recent[port] ?? 0
            let hasSeries = self.uncounted[port] != nil || self.uncounted.count < Self.seriesLimit
            self.uncounted[hasSeries ? port : Port(transport: port.transport, number: 0), default: 0] +=
                count < before ? count : count - before
        }
        self.recent = counts
    }

    mutating func takeUncounted() -> [Port: Int] {
        defer { self.uncounted = self.uncounted.mapValues { _ in 0 } }
        return self.uncounted
    }

    /// The most frequent first.
    var rows: [RouteRow] {
        self.recent.sorted { ($1.value, $0.key.number) < ($0.value, $1.key.number) }.map { port, count in
            RouteRow(
                destination: "\(port.number)/\(port.transport)", kind: .nodeNetwork, via: "filter", state: .refused,
                reason: "refused \(count) \(count == 1 ? "packet" : "packets") from workers; to admit the port, run gotunnelctl "
                    + "settings edit on a controller and add it to kubernetes: {allow_ports: [\(port.number)]}")
        }
    }
}
