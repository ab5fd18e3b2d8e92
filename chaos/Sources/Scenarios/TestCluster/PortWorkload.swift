import TestKit
import Workloads

/// `traffic.new_ports`: the clients keep asking for further dynamic ports, each by a new exposure and a reload.
final class PortWorkload: Sendable {
    /// A client may have 64 dynamic ports, and has one from the start.
    private static let maxPerClient = 63

    private let deployment: Deployment
    private let rate: Double
    private let task = MutexBox<Task<Void, Never>?>(nil)
    private let records = MutexBox<[PortRequestRecord]>([])

    /// - Parameter rate: requests per second and client.
    init(_ deployment: Deployment, rate: Double) {
        self.deployment = deployment
        self.rate = rate
    }

    var requests: [PortRequestRecord] { self.records.with { $0 } }

    func start() {
        guard self.rate > 0 else { return }
        self.task.with { $0 = Task { try? await self.run() } }
    }

    func stop() async { await self.task.with { $0 }?.cancelAndWait() }

    private func run() async throws {
        for number in 1...Self.maxPerClient {
            try await Task.sleep(for: .seconds(1 / self.rate))
            let name = "port-\(number)"
            try self.addExposures(named: name)
            // All at the same time, so that they compete for the same free port.
            await withDiscardingTaskGroup { group in
                for client in self.deployment.topology.clients { group.addTask { await self.request(name, of: client.id) } }
            }
        }
    }

    private func addExposures(named name: String) throws {
        try self.deployment.update { topology in
            for (index, client) in topology.clients.enumerated() {
                topology.clients[index].exposures.append(.init(name: name, target: client.host.kubeletAddress))
            }
        }
    }

    /// A client that a fault has taken down asks when it returns; that request is not timed.
    private func request(_ exposure: String, of client: String) async {
        let record = PortRequestRecord(t: monotonicSeconds(), exposure: "\(client)/\(exposure)")
        guard (try? await self.deployment.admin(client).reload()) != nil else { return }
        self.records.with { $0.append(record) }
    }
}
