import Foundation
import TestKit
import Testing

extension Integration {
    @Suite("access follows every change")
    struct AccessTests {
        @Test("a joining controller inherits the policy; one that drops it is named, and gains the worker nothing")
        func policyOfTheDiallingServer() async throws {
            try await Deployment.with { deployment, _ in
                let backend = try await NamedBackend.start(1)
                let keys = "  services: {db: {targets: [\"127.0.0.1:\(backend.port)\"]}}\n  clients: {\"edge-*\": {services: []}}"
                let controllers = try await SetupMachine.controllers(2, in: deployment, keys: keys)
                let (c1, c2, worker) = (controllers[0], controllers[1], try SetupMachine("edge-1", in: deployment))
                #expect(c2.files["etc/gotunnel/server.yaml"]?.contains("  clients:\n    \"edge-*\": {services: []}\n") == true)
                #expect(try await !c1.succeed("status").contains("WARNING"))

                try await c2.configure { $0.replacing("{services: []}", with: "{}") }
                try await eventually("c1 to name c2") {
                    try await c1.succeed("status").contains(
                        "WARNING: the file of c2 differs from this server's in server.clients\n")
                }
                #expect(try await c1.server.metric("gotunnel_peer_policy_differs{peer=\"c2\"}") == 1)
                let doctor = try await Command.result(of: [
                    Programs.ctl, "doctor", "--config", "\(c1.root)/etc/gotunnel/server.yaml",
                ])
                #expect(doctor.output.contains("the file of c2 differs"), "\(doctor)")

                // Linked to c2 only, which has no such service and relays.
                let forward = "  forwards: [{listen: \"127.0.0.1:\(worker.port)\", service: db}]"
                try await worker.join(through: c2, keys: forward)
                try await eventually("a link to c2") { try await c2.serves(worker.name) }
                #expect(await !isServed(worker.port))
                try await c1.configure { $0.replacing("{services: []}", with: "{services: [db]}") }
                try await eventually("the relayed service") { await isServed(worker.port) }
                try await TestConnection.connect(port: worker.port).use { connection in
                    #expect(try await connection.readText(1) == "1")
                    // The next process must know whose stream it is.
                    try await c1.succeed("upgrade")
                    try await c1.configure { $0.replacing("{services: [db]}", with: "{services: []}") }
                    #expect(try await connection.ending() == .reset)
                }
            }
        }

        @Test("cluster settings reach every server, survive a restart without a quorum, and refuse a stale file")
        func clusterSettings() async throws {
            try await Deployment.with { deployment, _ in
                let backend = try await NamedBackend.start(1)
                let controllers = try await SetupMachine.controllers(2, in: deployment)
                let (c1, c2, w1) = (controllers[0], controllers[1], try SetupMachine("w1", in: deployment))
                try await w1.join(through: c2, keys: "  forwards: [{listen: \"127.0.0.1:\(w1.port)\", service: db}]")
                let (stale, service) = (
                    try await c1.succeed("settings", "show"), "services: {db: {targets: [\"127.0.0.1:\(backend.port)\"]}}\n"
                )
                #expect(
                    try await c2.applySettings(service)
                        == "+ \(service)the settings are stored as revision 1\nconfirmed by c1, c2\n")
                try await eventually("the service") { await isServed(w1.port) }

                for (text, code, words) in [
                    (stale + "clients: {}\n", 69, "is based on revision 0"), ("clients:\n  w1: {servces: []}", 78, ":2: "),
                ] {
                    try writeFile("\(c1.root)/bad.yaml", text)
                    let result = try await c1.server.ctl("settings", "apply", "\(c1.root)/bad.yaml")
                    #expect(
                        result.end == .exit(Int32(code)) && result.errorLines.count == 1 && result.errors.contains(words),
                        "\(result)")
                }
                #expect(
                    try await c1.server.request("/v1/settings", method: "POST", body: #"{"revision": 0, "text": ""}"#).status
                        == 409)

                try await TestConnection.connect(port: w1.port).use { connection in
                    #expect(try await connection.readText(1) == "1")
                    let edit = [try Programs.ctl, "settings", "edit", "--socket", c1.server.socket]
                    let result = try await Command.result(
                        of: edit, environment: ["VISUAL": "echo 'clients: {w1: {services: []}}' >>"])
                    #expect(
                        result.output.hasPrefix("+ clients: {w1: {services: []}}\nthe settings are stored as revision 2"),
                        "\(result)")
                    #expect(try await connection.ending() == .reset)
                }

                for controller in controllers { await deployment.kill(controller.name) }
                try await c2.start()
                #expect(try await c2.server.status()["services"].items.map { $0["name"].text } == ["db"])
                try await eventually("w1 to return") { try await c2.serves("w1") }
                #expect(await !isServed(w1.port))

                // A backup restores them in a new cluster.
                try await c2.succeed("enrolment", "export", "\(c2.root)/backup.json")
                let other = try SetupMachine("other", in: deployment)
                try await other.setUp(["init"] + other.addresses)
                try await other.succeed("enrolment", "import", "\(c2.root)/backup.json")
                #expect(try await other.succeed("settings", "show").hasSuffix("\(service)clients: {w1: {services: []}}\n"))
            }
        }

        @Test("rotate-secret keeps streams, locks out a removed server, and lets one that was down return by its own key")
        func rotation() async throws {
            try await Deployment.with { deployment, _ in
                let backend = try await NamedBackend.start(1)
                let keys = "  services: {db: {targets: [\"127.0.0.1:\(backend.port)\"]}}"
                let controllers = try await SetupMachine.controllers(4, in: deployment, keys: keys)
                let (c1, c2, down, removed) = (controllers[0], controllers[1], controllers[2], controllers[3])
                let w1 = try SetupMachine("w1", in: deployment)
                let forward = "  forwards: [{listen: \"127.0.0.1:\(w1.port)\", service: db}]"
                try await w1.join(through: c2, keys: forward)
                try await eventually("the service, relayed from c2 to c1") { await isServed(w1.port) }
                let invitation = try await removed.invite("--controller")
                try await c1.succeed("cluster", "remove", removed.name)
                await deployment.kill(down.name)

                try await TestConnection.connect(port: w1.port).use { connection in
                    #expect(try await connection.readText(1) == "1")
                    // Twice, because a server must be able to miss more than one.
                    for controller in [c1, c2] {
                        try await eventually("a leader") { try await controller.server.status()["leader"].text != nil }
                        #expect(
                            try await controller.succeed("cluster", "rotate-secret") == """
                                the cluster secret is replaced on c1, c2
                                c3 is not linked: it fetches the new secret with its own key when it returns
                                locked out: c4

                                """)
                        try await connection.write("still")
                        #expect(try await connection.readText(5) == "still")
                    }
                }
                let late = try SetupMachine("late", in: deployment)
                try await late.expectRefusal(["join", invitation] + late.addresses, code: 77, saying: "get a new one")

                await deployment.kill(c1.name)
                try await c1.start()
                try await down.start()
                try await eventually("c3 to return, and c4 to stay out", within: .seconds(30)) {
                    try await [c1.alivePeers(), down.alivePeers()] == [["c2", "c3"], ["c1", "c2"]]
                }
                #expect(try await down.applySettings("clients: {w1: {}}").hasSuffix("confirmed by c1, c2, c3\n"))
                #expect(try await removed.succeed("settings", "show").hasPrefix("# gotunnel settings, revision 0\n"))
                #expect(removed.files["var/lib/gotunnel/server/cluster-secrets.json"] == nil)
                try await late.setUp(["join", down.invite("--controller")] + late.addresses)
            }
        }

        @Test("a rotation by hand ends the links and invitations of the old secret")
        func rotationByHand() async throws {
            try await Deployment.with { deployment, _ in
                let controllers = try await SetupMachine.controllers(2, in: deployment)
                let (c1, c2, c3) = (controllers[0], controllers[1], try SetupMachine("c3", in: deployment))
                let invitation = try await c1.invite("--controller")
                try await c1.succeed("cluster", "remove", "c2")
                let old = try #require(c1.files["etc/gotunnel/secrets/cluster-secret"]).filter { !$0.isNewline }
                for secrets in [[old, sampleToken], [sampleToken, old], [sampleToken]] {
                    try await c1.configure { $0.replacing(/secret_file: .*|secrets: \[.*/, with: "secrets: \(secrets)") }
                }
                try await eventually("c2 to be out", within: .seconds(20)) { try await c1.alivePeers().isEmpty }
                await deployment.kill(c2.name)
                try await c3.expectRefusal(
                    ["join", invitation] + c3.addresses, code: 77, saying: "the cluster secret has changed")
            }
        }

        @Test("a shared token loses a name when the real worker enrols, and revoke cancels every invitation")
        func enrolmentAndRevocation() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                try await c1.configure { $0.replacing("tokens: []", with: "token: \(sampleToken)") }
                let file = "\(c1.root)/impostor.yaml"
                let keys = "server_addr: \"127.0.0.1:\(c1.port)\", state_dir: \(c1.root)/i, admin: {socket: \(c1.root)/i.sock}"
                try writeFile(file, "client: {name: w1, token: \(sampleToken), \(keys)}")
                deployment.define("impostor", command: [try Programs.client, "--config", file])
                try deployment.start("impostor")
                try await eventually("the impostor") { try await c1.serves("w1") }
                for _ in 0..<40 {
                    _ = try await c1.server.request("/v1/enrolment/invite", method: "POST", body: #"{"name": "w1"}"#)
                }
                try await w1.json(["join", c1.invite("w1")])
                try await eventually("the impostor to be ended") { try await !c1.serves("w1") }
                #expect(try await c1.succeed("revoke", "w1") == "the worker w1 is revoked\n40 open invitations are cancelled\n")
            }
        }

        @Test("export writes through links and FIFOs, and does not replace a backup with an empty one")
        func exportTargets() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                try await w1.json(["join", c1.invite("w1")])
                let (link, fifo, files) = ("\(c1.root)/link", "\(c1.root)/fifo", FileManager.default)
                try files.createSymbolicLink(atPath: link, withDestinationPath: "backup.json")
                try await c1.succeed("enrolment", "export", link)
                #expect(try files.destinationOfSymbolicLink(atPath: link) == "backup.json")
                #expect(mkfifo(fifo, 0o600) == 0)
                async let read = Command.output(of: ["cat", fifo])
                try await c1.succeed("enrolment", "export", fifo)
                #expect(try await read == readFile("\(c1.root)/backup.json"))
                #expect(try JSON(try await c1.succeed("enrolment", "export", "/dev/stdout"))["workers"].items.count == 1)

                try await c1.succeed("revoke", "w1")
                let refused = try await c1.server.ctl("enrolment", "export", link)
                #expect(
                    refused.end == .exit(69) && refused.errors.contains("it holds 1 worker, and this server knows none"),
                    "\(refused)")
                try await c1.succeed("enrolment", "export", "--force", link)
            }
        }
    }
}
