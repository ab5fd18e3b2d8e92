import ClusterRecords
import Enrolment
import Foundation
import TestKit
import Testing

extension Integration {
    @Suite("init, invite, join, revoke and leave")
    struct SetupCommandTests {
        @Test("three controllers and a worker: traffic, revocation with a server down, and leaving")
        func clusterLifecycle() async throws {
            try await Deployment.with { deployment, _ in
                let controllers = try ["c1", "c2", "c3"].map { try SetupMachine($0, in: deployment) }
                let (c1, c2, c3) = (controllers[0], controllers[1], controllers[2])
                let invitation = try #require(try await c1.setUp(["init"] + c1.addresses)["invitation"].text)
                for machine in [c2, c3] { try await machine.setUp(["join", invitation] + machine.addresses) }
                #expect(try await c3.server.status()["voters"].items.compactMap(\.text) == ["c1", "c2", "c3"])

                let w1 = try SetupMachine("w1", in: deployment)
                try await w1.setUp(["join", c2.invite("w1")])
                try await self.expectTraffic(from: w1, through: controllers)

                await deployment.kill(c3.name)
                #expect(try await c1.server.ctl("revoke", "w1", "--dry-run").output == "the worker w1 would be revoked\n")
                #expect(
                    try await c1.server.ctl("revoke", "w1").output == """
                        the worker w1 is revoked
                        confirmed by c1, c2
                        not confirmed by c3: it is not linked, and may still accept w1

                        """)
                for controller in [c1, c2] {
                    try await eventually("\(controller.name) to drop w1") { try await !controller.serves("w1") }
                }
                try await c3.start()
                try await eventually("c3 to learn of the revocation", within: .seconds(30)) {
                    try await c3.enrolledWorkers().isEmpty
                }

                await deployment.kill(w1.name)
                // A client exits only when every server refuses it.
                try deployment.start(w1.name)
                #expect(try await deployment.started(w1.name).exit(within: .seconds(30)) == .exit(77))

                try await w1.setUp(["join", c3.invite("w1")])
                try await w1.json(["leave"])
                try await eventually("w1 to have revoked itself") { try await c1.enrolledWorkers().isEmpty }
                #expect(
                    w1.files.keys.filter { $0.hasPrefix("etc/gotunnel/") }.sorted() == [
                        "etc/gotunnel/client.yaml.saved", "etc/gotunnel/secrets",
                    ])

                for (machine, rest) in [(c1, ["c2", "c3"]), (c3, ["c2"])] {
                    try await machine.json(["leave"])
                    try await eventually("the voters \(rest)") {
                        try await c2.server.status()["voters"].items.compactMap(\.text) == rest
                    }
                }
                let unconfirmed = try await c2.run(["leave"])
                #expect(unconfirmed.end == .exit(64) && unconfirmed.errors.contains("only voter"), "\(unconfirmed)")
                try await c2.json(["leave", "--yes"])
                #expect(try await c2.json(["leave"])["steps"].items.isEmpty)
            }
        }

        /// Adds a service and a forward to the generated files, and links the worker to every controller.
        private func expectTraffic(from worker: SetupMachine, through controllers: [SetupMachine]) async throws {
            let echo = try await TestServer.echo()
            for controller in controllers {
                try controller.edit("server.yaml") { $0 + "  services: {echo: {targets: [\"127.0.0.1:\(echo.port)\"]}}\n" }
                #expect(try await controller.server.ctl("reload").end == .exit(0))
            }
            try worker.edit("client.yaml") {
                $0 + "  links: 3\n  forwards: [{listen: \"127.0.0.1:\(worker.port)\", service: echo}]\n"
            }
            #expect(try await worker.client.ctl("reload").end == .exit(0))
            for controller in controllers {
                try await eventually("a link to \(controller.name)") { try await controller.serves(worker.name) }
            }
            try await TestConnection.connect(port: worker.port).use { connection in
                try await connection.write("hello")
                #expect(try await connection.readText(5) == "hello")
            }
            await echo.stop()
        }

        @Test("an invitation that cannot be used gets one line and changes nothing")
        func refusals() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, other) = (try SetupMachine("c1", in: deployment), try SetupMachine("other", in: deployment))
                for machine in [c1, other] { try await machine.setUp(["init"] + machine.addresses) }
                let (w1, copy) = (
                    try SetupMachine("w1", in: deployment), try SetupMachine("w1", in: deployment, directory: "copy")
                )
                let (expired, valid) = (try await c1.invite("w1", "--ttl", "1ms"), try await c1.invite("w1"))
                let foreign = try await other.invite("w1")

                try await w1.expectRefusal(["join", expired], code: 77, saying: "expired")
                try await w1.expectRefusal(["join", String(valid.dropLast(9))], code: 64, saying: "truncated")
                try await w1.expectRefusal(["join", c1.invite("w2")], code: 64, saying: "is for w2, but this machine is w1")
                try await w1.expectRefusal(["join", valid] + w1.addresses, code: 64, saying: "is for a worker")
                try await w1.json(["join", valid, "--dry-run"])
                #expect(w1.files.isEmpty)

                try await w1.json(["join"], input: "\u{feff}gotunnelctl join \(valid.prefix(40))\r\n\(valid.dropFirst(40))\r\n")
                #expect(try TemporaryFolder.mode(of: "\(w1.root)/etc/gotunnel/secrets/worker-token") == 0o600)
                #expect(
                    try await w1.json(["join", valid])["steps"].items.map { $0["result"].text }
                        == Array(repeating: "unchanged", count: 3))
                try await copy.expectRefusal(["join", valid], code: 77, saying: "already been used")
                try await w1.expectRefusal(["join", foreign], code: 78, saying: "another cluster")

                await deployment.kill(other.name)
                try await copy.expectRefusal(["join", foreign], code: 69, saying: "no server can be reached")
                let proxy = try await FaultProxy.start(to: c1.port, at: ("127.0.0.1", other.port))
                try await copy.expectRefusal(["join", foreign], code: 77, saying: "another cluster")
                await proxy.stop()

                #expect(try await c1.server.ctl("invite", "w1", "--dry-run").errors.contains("--replace"))
                try await copy.json(["join", c1.invite("w1", "--replace")])
            }
        }

        @Test("a worker's invitation that is altered to look like a controller's does not get the cluster secret")
        func alteredRole() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try SetupMachine("c1", in: deployment), try SetupMachine("w1", in: deployment))
                try await c1.setUp(["init"] + c1.addresses)
                var invitation = try Invitation(parsing: await c1.invite("w1"))
                invitation.terms.role = .controller
                try await w1.expectRefusal(["join", invitation.text] + w1.addresses, code: 64, saying: "altered")
                #expect(try await c1.server.status()["voters"].items == [.string("c1")])
            }
        }

        @Test("a join whose answer is lost can be repeated")
        func lostAnswer() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try SetupMachine("c1", in: deployment), try SetupMachine("w1", in: deployment))
                let proxy = try await FaultProxy.start(to: c1.port)
                let direct = "127.0.0.1:\(c1.port)"
                try await c1.setUp(["init", "--advertise", proxy.address, "--peer-address", direct, "--listen", direct])
                let invitation = try await c1.invite("w1")
                // The size of the handshake varies, so each cut comes later, by less than the size of the answer.
                var (cut, result): (Int, CommandResult?) = (768, nil)
                while try await c1.enrolledWorkers().isEmpty, cut < 10_000 {
                    cut += 64
                    try await proxy.breakAfter(cut, .toClient, .reset)
                    result = try await w1.run(["join", invitation])
                }
                #expect(result?.end == .exit(75) && w1.files["etc/gotunnel/client.yaml"] == nil, "\(result as Any)")
                try await w1.setUp(["join", invitation])
                #expect(try await c1.serves("w1"))
                await proxy.stop()
            }
        }

        @Test("a server that was configured by hand invites workers, keeps its token, and is not overwritten")
        func handWritten() async throws {
            try await Deployment.with { deployment, folder in
                let (c1, w1) = (try SetupMachine("c1", in: deployment), try SetupMachine("w1", in: deployment))
                try folder.write("token", sampleToken)
                var server = Topology.Server(id: "manual", name: "manual", port: c1.port)
                server.extraLines = ["advertise: [\"127.0.0.1:\(c1.port)\"]"]
                try deployment.configure(server)
                try deployment.start(server.id)
                let admin = deployment.adminAccess(server.id)
                try await eventually("the server", within: .seconds(30)) { try await admin.isReady() }
                try await w1.setUp(["join", #require(await admin.json("invite", "w1")["invitation"].text)])
                try await deployment.withClient(Topology.Client(id: "old", name: "old", servers: ["127.0.0.1:\(c1.port)"])) {
                    _, _ in
                    try await eventually("both clients") { try await admin.status()["clients"].int == 2 }
                }

                try folder.makeFolder("c1/etc/gotunnel")
                try folder.write("c1/etc/gotunnel/server.yaml", "server: {token_file: token}\n")
                for command in [["init"] + c1.addresses, ["leave"]] {
                    try await c1.expectRefusal(command, code: 78, saying: "was not written by gotunnelctl")
                }
            }
        }
    }
}
