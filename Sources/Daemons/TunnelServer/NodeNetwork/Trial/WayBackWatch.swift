import Support
import TunnelWire

/// Repeats the trial of the Nodes without a daemon, because one may join the cluster or lose its route after the workers have joined.
struct WayBackWatch: Sendable {
    let prober: OverlayProber

    private static let lookInterval: Duration = .seconds(2)
    private static let retryInterval: Duration = .seconds(60)

    /// Runs until it is cancelled.
    func run() async {
        let shared: SharedState = self.prober.shared
        guard let directory = shared.routing.nodes else { return }
        var tried: [NodeAddress: String] = [:]
        var lastTrial: ContinuousClock.Instant = .now
        while await Task.pause(for: Self.lookInterval) {
            let table: NodeTable = directory.current
            let nodes: [NodeAddress: String] =
                table.workers.keys.contains(where: table.hasNodeAddress) ? WayBack(shared: shared).nodes : [:]
            guard nodes != tried || .now - lastTrial >= Self.retryInterval else { continue }
            let verdict: WayBackVerdict? = nodes.isEmpty ? nil : await self.prober.wayBack(besides: nil)
            directory.cutOffNodes.replace(with: Set((verdict?.nodes ?? []).filter(\.isCutOff).map(\.name)))
            (tried, lastTrial) = (nodes, .now)
        }
    }
}
