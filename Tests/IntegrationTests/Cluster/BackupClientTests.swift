import Glibc
import TestKit
import Testing

extension Integration.Cluster {
    /// Several installations with one name, as in a rolling update of a Deployment.
    @Suite struct BackupClientTests {
        /// Each pod is linked to one server, so in the cluster the ports move between local sessions and relays.
        @Test(arguments: [(1, [1, 1]), (3, [1, 2, 2])])
        func aRollingUpdateLosesNoConnection(servers: Int, serverOfPod: [Int]) async throws {
            try await Self.with(servers: servers) { group in
                var old = try await Self.startPod(0, at: serverOfPod[0], group)
                let ports = [group.mapped, try await group.pickedPort()]
                try await group.whenMapped(ports)
                for (number, server) in serverOfPod.enumerated().dropFirst() {
                    let new = try await Self.startPod(number, at: server, group)
                    try await Self.whenBackup(new, group)
                    try await Self.probing(ports, group) {
                        try await Self.whenServed(by: old, ports, group)
                        try await TestConnection.connect(port: ports[0]).use { stream in
                            #expect(try await stream.readText(1) == "\(old.number)")
                            try group.deployment.started(old.id).signal(SIGTERM)
                            try await eventually("\(new.id) to take over") {
                                try await group.deployment.adminAccess(new.id).status()["backup"] == .null
                            }
                            // It did not wait for the old pod's exit, which this stream delays.
                            try await stream.write("a")
                            #expect(try await stream.readText(1) == "a")
                        }
                        try await Self.whenServed(by: new, ports, group)
                    }
                    #expect(try await group.deployment.started(old.id).exit() == .exit(0))
                    await old.backend.stop()
                    old = new
                }
                await old.backend.stop()
            }
        }

        @Test(.long) func aBackupReplacesASilentHolderAndKeepsTheName() async throws {
            try await Self.with(servers: 3) { group in
                let first = try await Self.startPod(0, at: 1, group)
                let ports = [group.mapped, try await group.pickedPort()]
                let second = try await Self.startPod(1, at: 2, group)
                try await Self.whenBackup(second, group)
                try group.deployment.started(first.id).signal(SIGSTOP)
                try await Self.whenServed(by: second, ports, group)
                try group.deployment.started(first.id).signal(SIGCONT)
                try await Self.whenBackup(first, group)
                try await Self.whenServed(by: second, ports, group)
                for pod in [first, second] { await pod.backend.stop() }
            }
        }

        private struct Pod {
            let backend: NamedBackend

            var number: Int { self.backend.number }
            var id: String { "pod-\(self.number)" }
        }

        private static func with(servers: Int, _ body: (ServerGroup) async throws -> Void) async throws {
            let setup = GroupSetup(servers: servers, hasExposure: true, hasPicked: true, isCluster: servers > 1)
            try await ServerGroup.with(setup, waits: false) { group in
                try await group.start(group.servers)
                if setup.isCluster { try await group.agreement() }
                try await body(group)
            }
        }

        /// Starts an installation whose exposures lead to a backend of its own, and waits until it is ready.
        private static func startPod(_ number: Int, at server: Int, _ group: ServerGroup) async throws -> Pod {
            let pod = Pod(backend: try await NamedBackend.start(number))
            let target = "127.0.0.1:\(pod.backend.port)"
            var client = Topology.Client(id: pod.id, name: ServerGroup.clientName, servers: [group.servers[server - 1].address])
            client.links = 1
            client.exposures = [
                .init(name: "web", target: target, remotePort: group.mapped), .init(name: "picked", target: target),
            ]
            try group.deployment.configure(client)
            try group.deployment.start(pod.id)
            try await group.deployment.waitUntilReady(pod.id)
            return pod
        }

        private static func whenBackup(_ pod: Pod, _ group: ServerGroup) async throws {
            try await eventually("\(pod.id) to be a backup", within: .seconds(30)) {
                try await group.deployment.adminAccess(pod.id).status()["backup"].text
            }
        }

        private static func whenServed(by pod: Pod, _ ports: [Int], _ group: ServerGroup) async throws {
            for server in group.servers {
                for port in ports {
                    try await eventually("port \(port) of \(server.name) to lead to \(pod.id)", within: .seconds(30)) {
                        try await NamedBackend.ask(host: server.bind, port: port) == pod.number
                    }
                }
            }
        }

        /// Connects to these ports of every server, again and again, from before `body` until after it. No connection may fail.
        private static func probing(_ ports: [Int], _ group: ServerGroup, _ body: () async throws -> Void) async throws {
            let isOver = MutexBox(false)
            try await withThrowingTaskGroup(of: Void.self) { probes in
                for host in group.servers.map(\.bind) {
                    for port in ports {
                        probes.addTask {
                            while !isOver.with({ $0 }) { _ = try await NamedBackend.ask(host: host, port: port) }
                        }
                    }
                }
                do {
                    defer { isOver.with { $0 = true } }
                    try await body()
                }
                try await probes.waitForAll()
            }
        }
    }
}
