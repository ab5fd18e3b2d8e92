import Testing

@testable import TestKit

@Suite("Topologies")
struct TopologyTests {
    private func topology(_ supervision: Topology.Supervision = .none) -> Topology {
        Topology(
            servers: 2, spares: 1, clients: 1, extraHosts: 1, network: .namespaces, directory: "/d", supervision: supervision)
    }

    @Test func everyNodeHasItsOwnHost() {
        let topology = self.topology()
        #expect(topology.ids == ["controller-1", "controller-2", "controller-3", "worker-1"])
        #expect(topology.ids.map { topology.hostIndex(of: $0) } == [0, 1, 2, 3] && topology.hosts.count == 5)
        #expect(topology.initialServers.map(\.id) == ["controller-1", "controller-2"])
    }

    @Test func onlyASpareListsItselfBesideTheVoters() {
        let voters = ["10.98.0.1:17000", "10.98.0.2:17000"]
        #expect(self.topology().servers.map { $0.cluster?.peers } == [voters, voters, voters + ["10.98.0.3:17000"]])
    }

    @Test func extraLinesReplaceGeneratedKeys() {
        var topology = self.topology()
        topology.clients[0].forwards = [.init(listen: "127.0.0.1:1", service: "api")]
        topology.clients[0].links = 2
        topology.clients[0].extraLines = ["links: 3", "server_addrs:", "  - a:1"]
        #expect(
            topology.configuration("worker-1") == """
                client:
                  name: worker-1
                  state_dir: "/d/state-worker-1"
                  admin: {socket: "/d/worker-1.sock"}
                  log_format: json
                  token_file: "/d/token"
                  forwards:
                    - {listen: "127.0.0.1:1", service: api}
                  links: 3
                  server_addrs:
                    - a:1

                """)
    }

    @Test func aGeneratedUnitHasItsOwnPathsAndEnvironment() {
        let installed = """
            [Service]
            ExecStart=/usr/bin/gotunnel-server --config /etc/gotunnel/server.yaml
            ExecStop=/usr/bin/gotunnelctl stop --socket /run/gotunnel/server.sock
            StateDirectory=gotunnel/server
            RuntimeDirectory=gotunnel

            """
        let unit = SystemdUnits.unitFile(
            from: installed, .server, "controller-2", in: self.topology(.generatedUnits), environment: ["B": "1", "A": "b c"])
        #expect(
            unit == """
                [Service]
                Environment="A=b c"
                Environment="B=1"
                ExecStart=/usr/bin/gotunnel-server --config /etc/gotunnel/controller-2.yaml
                ExecStop=/usr/bin/gotunnelctl stop --socket /run/gotunnel-controller-2/admin.sock
                StateDirectory=gotunnel/controller-2
                RuntimeDirectory=gotunnel-controller-2

                """)
    }
}
