import Addresses
import ClusterAPI
import ClusterRecords
import Kubernetes
import Logging
import Support

/// The driver of `MoveReview`. Every server reviews its own clients, and the leader the workers that are gone.
struct MoveKeeper: Sendable {
    let shared: SharedState
    let writer: RecordWriter

    private static let interval: Duration = .seconds(1)

    /// Runs until it is cancelled.
    func run() async {
        guard let watcher = self.shared.routing.watcher else { return }
        var records = Records()
        var moves: [String: NodeMove] = [:]
        while await Task.pause(for: Self.interval) {
            let current: Records = self.shared.enrolment.records
            for (key, value) in current.changes(since: records) {
                if let worker = RecordKind.move.name(in: key) { moves[worker] = NodeMove(value) }
            }
            records = current
            guard watcher.withView({ $0.nodes.isLoaded }) else { continue }
            let clients: [String: MoveReview.Client] = self.shared.routing.nodes?.movingClients ?? [:]
            for worker in Set(moves.keys).union(clients.keys) {
                let move: NodeMove? = moves[worker]
                await self.apply(
                    MoveReview(
                        worker: worker, move: move, node: watcher.withView { $0.node(named: move?.node ?? worker) },
                        client: clients[worker] ?? .absent, isEnrolled: records.contains(worker: worker), range: self.range))
            }
        }
    }

    private var range: CIDR? { self.shared.routing.nodes == nil ? nil : self.shared.settings.current.kubernetes?.nodeCIDR }

    private func apply(_ review: MoveReview) async {
        if review.isBackToOwnWay { self.shared.routing.forgetTunnelled(review.worker) }
        let next: NodeMove? = review.next
        guard next != review.move, review.client != .absent || self.shared.directory.leadership?.role == .leader else { return }
        // If this fails, the next review finds the same.
        let isStored: Bool? = try? await self.writer.commit { [worker = review.worker, old = review.move] in
            $0.replace(old, with: next, of: worker)
        }
        guard isStored ?? false, let next else { return }
        self.shared.logger.notice(
            next.phase == .moved ? "node has moved into the node network" : "node is outside the node network",
            metadata: ["client": "\(review.worker)"])
    }
}

extension Records {
    fileprivate func contains(worker: String) -> Bool { self[RecordKind.worker.key(worker)] != nil }
}
