import Support
import TunnelWire

/// Repeats the trial of the Nodes without a daemon, because one may join the cluster or lose its route after the workers have joined.
struct WayBackWatch: Sendable {
    let prober: OverlayProber

    private static let lookInterval: Duration = .seconds(2)
    /// A kubelet may log each trial, so those that have passed are seldom repeated.
    private static let intervalAfterSuccess: Duration = .seconds(900)
    private static let intervalAfterFailure: Duration = .seconds(60)

    /// Runs until it is cancelled.
    func run() async {
        let shared: SharedState = self.prober.shared
        guard let directory = shared.routing.nodes else { return }
        var tried: [NodeAddress: String] = [:]
        var due: ContinuousClock.Instant = .now
        while await Task.pause(for: Self.lookInterval) {
            let table: NodeTable = directory.current
            let nodes: [NodeAddress: String] =
                table.workers.keys.contains(where: table.hasNodeAddress) ? WayBack(shared: shared).nodes : [:]
            defer { tried = nodes }
            if nodes.isEmpty {
                directory.cutOffNodes.replace(with: [])
            } else if nodes != tried || .now >= due {
                let havePassed: Bool = await self.prober.wayBack(besides: nil)?.nodes.allSatisfy(\.hasWay) ?? true
                due = .now + (havePassed ? Self.intervalAfterSuccess : Self.intervalAfterFailure)
            }
        }
    }
}
