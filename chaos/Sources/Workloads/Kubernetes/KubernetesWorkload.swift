import TestKit

/// A real control plane beside a topology, with one kube-apiserver on each server's host, and kubectl traffic to it through
/// every client.
package final class KubernetesWorkload: Sendable {
    /// Of the kube-apiservers and of the forwards to them.
    private static let port = 7_443

    let plane: ControlPlane
    private let clients: [Topology.Client]
    private let traffic = MutexBox<Task<Void, Never>?>(nil)

    /// Adds the service to every server and the forward to every client.
    package static func addService(to topology: inout Topology) {
        let health = "health: {type: https, path: /readyz, interval: 1s, timeout: 1s, insecure: true}"
        for (index, server) in topology.servers.enumerated() {
            topology.servers[index].services.append(
                .init(name: "kubernetes", target: Self.address(on: server.host), extraLines: [health]))
        }
        for (index, client) in topology.clients.enumerated() {
            topology.clients[index].forwards.append(.init(listen: Self.address(on: client.host), service: "kubernetes"))
        }
    }

    private static func address(on host: TestHost) -> String { "\(host.address):\(Self.port)" }

    package init(_ topology: Topology, _ programs: KubernetesPrograms) {
        let apiservers = topology.initialServers.enumerated().map {
            ControlPlaneLayout.Apiserver(name: "kube-apiserver-\($0 + 1)", host: $1.host, port: Self.port)
        }
        let layout = ControlPlaneLayout(
            etcdHost: topology.clients.first?.host ?? .loopback, etcdPort: 12_379, etcdPeerPort: 12_380, apiservers: apiservers,
            folder: topology.file("kubernetes"))
        self.plane = ControlPlane(layout, programs)
        self.clients = topology.clients
    }

    /// Call this before the servers start, because it provides their targets.
    package func startControlPlane(leftovers: Leftovers? = nil) async throws {
        try await self.plane.start(leftovers: leftovers)
        try await KubectlTicker(self.plane).createObjects()
    }

    /// Runs kubectl through each client's forward, and once more as the control, bypassing the tunnel.
    package func startTraffic(record: @escaping @Sendable (Observation) -> Void) throws {
        var users = try self.clients.map { client in
            let kubeconfig = try self.plane.writeKubeconfig(for: client.id, forward: Self.address(on: client.host))
            return KubectlTraffic(who: client.id, host: client.host, plane: self.plane, kubeconfig: kubeconfig, record: record)
        }
        if let first = self.plane.layout.apiservers.first {
            let kubeconfig = self.plane.directKubeconfig(first.name)
            users.append(
                KubectlTraffic(who: "control", host: first.host, plane: self.plane, kubeconfig: kubeconfig, record: record))
        }
        let task = Task { [users] in
            await withDiscardingTaskGroup { group in
                for user in users { group.addTask { await user.run() } }
                await KubectlTicker(self.plane).run()
            }
        }
        self.traffic.with { $0 = task }
    }

    /// Returns when no kubectl process is left.
    package func stopTraffic() async { await self.traffic.with { $0 }?.cancelAndWait() }

    /// Stops everything, even in a cancelled task.
    package func shutDown() async {
        await Task {
            await self.stopTraffic()
            await self.plane.stop()
        }.value
    }
}
