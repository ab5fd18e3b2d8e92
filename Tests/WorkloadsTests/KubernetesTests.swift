import Foundation
import TestKit
import Testing

@testable import Workloads

private let programs: KubernetesPrograms? = if case .all(let programs) = KubernetesPrograms.find() { programs } else { nil }
private let built = ProcessInfo.processInfo.environment["GOTUNNEL_PROGRAMS"]

@Suite("kubectl through the tunnel", .serialized)
struct KubernetesTests {
    @Test("each server has a kube-apiserver as a service, each client a forward; etcd is on no server's host")
    func configuration() {
        var topology = Topology(servers: 3, spares: 1, clients: 2, network: .loopback, directory: "/f")
        KubernetesWorkload.addService(to: &topology)
        let layout = KubernetesWorkload(topology, .init(apiserver: "", etcd: "", kubectl: "", openssl: "")).plane.layout
        #expect(layout.apiservers.map(\.address) == topology.initialServers.flatMap { $0.services.map(\.target) })
        #expect(layout.apiservers.map(\.name) == ["kube-apiserver-1", "kube-apiserver-2", "kube-apiserver-3"])
        #expect(!topology.servers.map(\.host).contains(layout.etcdHost))
        #expect(
            topology.clients[1].forwards == [.init(listen: "\(topology.clients[1].host.address):7443", service: "kubernetes")])
    }

    @Test(
        "kubectl survives the loss of a server and notices that of an apiserver, without an integrity error",
        .enabled(
            if: programs != nil && built != nil, "needs kube-apiserver, etcd and kubectl on the PATH, and $GOTUNNEL_PROGRAMS"),
        .timeLimit(.minutes(5)))
    func traffic() async throws {
        try await TemporaryFolder.with { folder in
            var topology = Topology(servers: 2, clients: 1, network: .loopback, directory: folder.path)
            for index in topology.servers.indices { topology.servers[index].cluster = nil }
            KubernetesWorkload.addService(to: &topology)
            let workload = KubernetesWorkload(topology, try #require(programs))
            try await Deployment(topology, programs: #require(built)).use { deployment in
                let result = await Task { try await self.exercise(workload, deployment) }.result
                await workload.shutDown()
                try result.get()
            }
            #expect(!workload.plane.isRunning("kube-apiserver-2") && !workload.plane.isRunning("etcd"))
        }
    }

    private func exercise(_ workload: KubernetesWorkload, _ deployment: Deployment) async throws {
        let observations = MutexBox<[Observation]>([])
        func count(_ what: Observation.What, by who: String = "worker-1") -> Int {
            observations.with { $0.count { $0.who == who && $0.what == what } }
        }
        func waitForTraffic() async throws {
            let (done, flow) = (count(.done), count(.flow))
            try await eventually("responses and events", within: .seconds(60)) {
                count(.done) >= done + 3 && count(.flow) >= flow + 3
            }
        }
        try await workload.startControlPlane()
        try await deployment.startServers()
        try await deployment.startClients()
        try workload.startTraffic { observation in observations.with { $0.append(observation) } }
        try await waitForTraffic()
        #expect(count(.failed) + count(.ended) == 0)
        for server in ["controller-1", "controller-2"] {
            await deployment.kill(server)
            try await waitForTraffic()
            try deployment.start(server)
            try await deployment.waitForLinks(of: "worker-1", count: 2)
        }
        #expect(count(.ended) > 0, "the watch went through one of them")
        #expect(count(.flow, by: "control") > 0 && count(.failed, by: "control") + count(.ended, by: "control") == 0)
        // The control uses only the first apiserver; the ticker and the client move to the second.
        await workload.plane.process("kube-apiserver-1")?.kill()
        try await eventually("the control to fail", within: .seconds(60)) {
            count(.failed, by: "control") > 0 && count(.ended, by: "control") > 0
        }
        try await waitForTraffic()
        #expect(count(.harm) + count(.harm, by: "control") == 0)
    }

    @Test(
        "an etcd that exits is named as the reason",
        .enabled(if: programs != nil, "needs kube-apiserver, etcd and kubectl on the PATH"))
    func brokenEtcd() async throws {
        var programs = try #require(programs)
        programs.etcd = "/bin/false"
        try await TemporaryFolder.with { [programs] folder in
            let workload = KubernetesWorkload(
                Topology(servers: 1, clients: 1, network: .loopback, directory: folder.path), programs)
            let error = await #expect(throws: TestError.self) { try await workload.startControlPlane() }
            await workload.shutDown()
            #expect(error?.description == "etcd exited: see \(folder.path)/kubernetes/etcd.log" && error?.isUnsupported == true)
        }
    }
}
