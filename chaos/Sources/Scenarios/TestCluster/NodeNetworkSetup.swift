import AdminModel
import Foundation
import TestKit
import Workloads

/// Puts a test cluster on the node network. The controllers are the Nodes of a `StandInCluster`, and the workers dial the
/// apiserver's own addresses instead of a forward.
enum NodeNetworkSetup {
    /// The input of `gotunnel-chaos apiserver --cluster`.
    static let clusterFile: String = "cluster.json"
    private static let kubeconfigFile: String = "kubeconfig.yaml"
    /// Nobody has this address. A default route lets a program dial the ClusterIP, as on a real Node.
    private static let gateway: String = "10.98.0.254"

    static func configure(_ topology: inout Topology, _ spec: TopologySpec) {
        let kubeconfig: String = topology.file(Self.kubeconfigFile)
        for index in topology.servers.indices {
            Self.add("kubeconfig: \"\(kubeconfig)\", node_network: true", to: &topology.servers[index].extraLines)
            // Only a credential that is bound to names gets a node address.
            topology.servers[index].tokens[0].clients = topology.clients.map(\.id)
            // The kubeconfig brings the service `apiserver`, with the health check that users have.
            if spec.serviceLines.isEmpty { topology.servers[index].services = [] }
        }
        for index in topology.clients.indices {
            Self.add("node_network: true", to: &topology.clients[index].extraLines)
            topology.clients[index].forwards = []
        }
    }

    /// A scenario's own `kubernetes` line takes precedence.
    private static func add(_ keys: String, to lines: inout [String]) {
        if !lines.contains(where: { $0.hasPrefix("kubernetes:") }) { lines.append("kubernetes: {\(keys)}") }
    }

    /// What the client with this index dials. Each controller's endpoint has a worker, so that whichever server is killed, there
    /// are connections to the apiserver beside it. Further workers dial the ClusterIP.
    static func apiserverAddress(ofClient index: Int, in topology: Topology) -> String {
        index < topology.servers.count ? topology.servers[index].host.apiserverAddress : StandInCluster.serviceAddress
    }

    /// Writes the files and sets up the hosts. Call this before anything starts.
    static func prepare(_ deployment: Deployment) throws {
        let topology: Topology = deployment.topology
        let cluster = try StandInCluster(controllers: topology.servers.map { .init(name: $0.name, address: $0.host.address) })
        try writeFile(topology.file(Self.clusterFile), String(decoding: try JSONEncoder().encode(cluster), as: UTF8.self))
        try writeFile(topology.file(Self.kubeconfigFile), cluster.kubeconfig)
        guard let network = deployment.network else { throw TestError("the node network needs network namespaces") }
        try TestError.markingUnsupported {
            guard FileManager.default.fileExists(atPath: "/dev/net/tun") else { throw TestError("/dev/net/tun is missing") }
            for host in topology.hosts {
                try Command.run(host.command(["sysctl", "-w", "net.ipv4.ip_forward=1"]))
                try Command.run(host.command(["ip", "route", "add", "default", "via", Self.gateway]))
            }
            // All hosts share a subnet, so traffic could otherwise survive by going around the tunnel.
            try network.confine(topology.clients.compactMap { topology.hostIndex(of: $0.id) }, toPort: topology.servers[0].port)
        }
    }

    /// Waits until every apiserver is healthy and every worker has its routes. An earlier connection could reach another
    /// apiserver than the one that it dials.
    static func waitUntilUp(_ deployment: Deployment) async throws {
        let topology: Topology = deployment.topology
        let controllers: Set<String> = Set(topology.servers.map(\.host.address))
        for id in topology.ids {
            try await eventually("\(id) to have the node network (logs in \(topology.directory))", within: .seconds(30)) {
                try await Self.isUp(deployment.admin(id).status(), controllers: controllers)
            }
        }
    }

    private static func isUp(_ status: DaemonStatus, controllers: Set<String>) -> Bool {
        switch status {
        case .server(let server): return server.nodeNetwork?.state == .up && server.services.allSatisfy(\.healthy)
        case .client(let client):
            guard let network = client.nodeNetwork else { return false }
            return network.state == .up && controllers.isSubset(of: network.nodes)
        }
    }
}
