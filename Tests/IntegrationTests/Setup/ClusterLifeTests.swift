import Foundation
import TestKit
import Testing

extension Integration {
    @Suite("a far-away machine is never stranded")
    struct ClusterLifeTests {
        private func isReady(_ worker: SetupMachine) async throws -> Bool {
            try await worker.client.status()["ready"] == .bool(true)
        }

        private func restart(_ machine: SetupMachine, in deployment: Deployment) async throws {
            await deployment.kill(machine.name)
            try await machine.start()
        }

        @Test("controllers are added, readdressed and replaced while one worker is linked and another is off", .long)
        func lifeOfACluster() async throws {
            try await Deployment.with { deployment, _ in
                let c1 = try await SetupMachine.controllers(1, in: deployment)[0]
                let (on, off) = (try SetupMachine("on", in: deployment), try SetupMachine("off", in: deployment))
                for worker in [on, off] { try await worker.setUp(["join", c1.invite(worker.name)]) }
                await deployment.kill(off.name)
                let cluster = try await c1.server.status()["cluster"]
                let later = try (2...4).map { try SetupMachine("c\($0)", in: deployment) }
                let (c2, c3, c4) = (later[0], later[1], later[2])
                for machine in [c2, c3] { try await machine.setUp(["join", c1.invite("--controller")] + machine.addresses) }

                // The first controller has only itself in cluster.peers, and no other looks for it at the new address.
                let moved = "127.0.0.1:\(try Ports.free())"
                try await eventually("c1 to store its peers") {
                    c1.files["var/lib/gotunnel/server/peers.json"]?.contains("c3") == true
                }
                try c1.edit("server.yaml") { $0 + "  drain_timeout: 1s\n" }
                try await c1.json(["readdress", "--advertise", moved])
                try await self.restart(c1, in: deployment)
                try await eventually("c1 to find its peers") { try await c1.alivePeers() == ["c2", "c3"] }
                try await eventually("the worker to follow") {
                    on.files["var/lib/gotunnel/client/servers.json"]?.contains(moved) == true
                }

                // Its successor takes the one address that the worker which is off knows.
                try await eventually("a leader") { try await c1.server.status()["leader"].text != nil }
                try await c4.setUp(["join", c2.invite("--controller")] + c1.addresses)
                try await c1.json(["leave", "--yes"])
                try await eventually("the worker to forget c1") {
                    on.files["var/lib/gotunnel/client/servers.json"]?.contains(moved) == false
                }
                try await off.start()
                for worker in [on, off] { try await eventually("a link of \(worker.name)") { try await self.isReady(worker) } }
                for machine in later { #expect(try await machine.server.status()["cluster"] == cluster) }
                #expect(try await c4.enrolledWorkers() == ["off", "on"])
            }
        }

        @Test("a controller that drops a removed peer from its stored addresses during a live upgrade links again", .long)
        func upgradeAfterARemoval() async throws {
            try await Deployment.with { deployment, _ in
                let controllers = try await SetupMachine.controllers(3, in: deployment)
                let (c1, c2, w1) = (controllers[0], controllers[1], try SetupMachine("w1", in: deployment))
                try await w1.join(through: c2, keys: "")
                try await c1.succeed("cluster", "remove", "c3")
                await deployment.kill("c3")
                for _ in 0..<3 {
                    try await eventually("c2 to store c3") {
                        c2.files["var/lib/gotunnel/server/peers.json"]?.contains("c3") == true
                    }
                    try await c2.succeed("upgrade")
                    try await eventually("c2 to meet c1") { try await c2.alivePeers().contains("c1") }
                }
            }
        }

        @Test("the first controller without its state waits for the others, or for an operator")
        func lostState() async throws {
            try await Deployment.with { deployment, _ in
                let c1 = try await SetupMachine.controllers(1, in: deployment)[0]
                await deployment.kill(c1.name)
                try FileManager.default.removeItem(atPath: "\(c1.root)/var/lib/gotunnel/server")
                try await c1.start()
                try await Task.sleep(for: .seconds(3))
                #expect(try await c1.server.status()["cluster"].text == nil)
                let doctor = try await Command.result(of: [
                    Programs.ctl, "doctor", "--config", "\(c1.root)/etc/gotunnel/server.yaml",
                ])
                #expect(doctor.end != .exit(0) && doctor.output.contains("cluster init"), "\(doctor)")
                try await c1.succeed("cluster", "init")
                #expect(try await c1.server.status()["cluster"].text != nil)
            }
        }

        @Test("when the only controller moves, readdress gives a worker the address; damaged ids are rebuilt")
        func onlyControllerMoves() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                try await w1.setUp(["join", c1.invite("w1")])
                let (moved, token) = ("127.0.0.1:\(try Ports.free())", w1.files["etc/gotunnel/secrets/worker-token"])
                await deployment.kill(w1.name)
                try await w1.expectRefusal(["readdress", "--server", moved], code: 69, saying: "--force")
                try await c1.json(["readdress", "--advertise", moved])
                try writeFile("\(c1.root)/var/lib/gotunnel/server/installation-id", "")
                try writeFile("\(w1.root)/var/lib/gotunnel/client/installation-id", "")
                try await self.restart(c1, in: deployment)
                try await eventually("readdress") { try await w1.run(["readdress", "--server", moved]).end == .exit(0) }
                try await w1.start()
                try await eventually("a link") { try await self.isReady(w1) }
                #expect(w1.files["etc/gotunnel/secrets/worker-token"] == token)
            }
        }

        @Test("a clone neither revokes the original unasked, nor needs to")
        func clone() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                try await w1.setUp(["join", c1.invite("w1")])
                let w2 = try SetupMachine("w2", in: deployment)
                _ = try await Command.output(of: [
                    "sh", "-c", "mkdir \(w2.root) && cp -a \(w1.root)/etc \(w1.root)/var \(w2.root)",
                ])
                try w2.edit("client.yaml") { $0.replacing(w1.root, with: w2.root) }
                let refusal = try await w2.run(["leave"])
                #expect(refusal.end == .exit(64) && refusal.errors.contains("--keep-token"), "\(refusal)")
                try await w2.setUp(["join", c1.invite("w2")])
                let id = "var/lib/gotunnel/client/installation-id"
                #expect(try await c1.enrolledWorkers() == ["w1", "w2"])
                let (original, clone) = (try #require(w1.files[id]), try #require(w2.files[id]))
                #expect(original != clone)
                #expect(try await self.isReady(w1))
            }
        }

        @Test("leave revokes the token of a join that was interrupted")
        func interruptedJoin() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                // The join fails after the server has answered, because a file is in the way of the secrets.
                try FileManager.default.createDirectory(atPath: "\(w1.root)/etc/gotunnel", withIntermediateDirectories: true)
                try FileManager.default.createSymbolicLink(
                    atPath: "\(w1.root)/etc/gotunnel/secrets", withDestinationPath: "missing/secrets")
                #expect(try await w1.run(["join", c1.invite("w1")]).end != .exit(0))
                #expect(try await c1.enrolledWorkers() == ["w1"])
                try await w1.json(["leave"])
                #expect(try await c1.enrolledWorkers() == [])
            }
        }

        @Test("join --wait outlasts a controller that is down; a forward whose port is taken stops nothing else", .long)
        func firstBoot() async throws {
            try await Deployment.with { deployment, _ in
                let (c1, w1) = (try await SetupMachine.controllers(1, in: deployment)[0], try SetupMachine("w1", in: deployment))
                let (invitation, backend) = (try await c1.invite("w1"), try await NamedBackend.start(1))
                await deployment.kill(c1.name)
                async let joined = w1.json(["join", "--wait", "60s"], input: "Hi,\n\n> run \(invitation).\nThanks")
                try await eventually("the first attempt") { w1.files["etc/gotunnel/client.joining"] != nil }
                try await Task.sleep(for: .seconds(1))
                try await c1.start()
                let command = try #require(try await joined["start_command"].text)

                // The controller holds the forward's port, and another the admin API's.
                let other = try SetupMachine("other", in: deployment)
                try await other.setUp(["init"] + other.addresses)
                try FileManager.default.createDirectory(
                    atPath: "\(w1.root)/etc/gotunnel/client.d", withIntermediateDirectories: true)
                let keys = """
                    client:
                      forwards: [{listen: "127.0.0.1:\(c1.port)", service: web}]
                      admin: {addr: "127.0.0.1:\(other.port)"}
                      exposures: [{name: ssh, target: "127.0.0.1:\(backend.port)"}]
                    """
                try writeFile("\(w1.root)/etc/gotunnel/client.d/mine.yaml", keys)
                try await w1.start(command)
                try await eventually("a link") { try await self.isReady(w1) }
                let reason = { try await w1.client.status()["forwards"].items.first?["reason"].text ?? "" }
                #expect(try await reason().hasPrefix("cannot listen"))
                let reload = try await Command.result(of: [Programs.ctl, "reload", "--socket", w1.client.socket])
                #expect(reload.end == .exit(69) && reload.output.contains("cannot listen"), "\(reload)")
                #expect(try await w1.client.status()["problems"].items.first?.text?.hasPrefix("client.admin.addr") == true)
                for holder in [c1, other] { await deployment.kill(holder.name) }
                try await eventually("admin.addr to listen") { try await w1.client.status()["problems"].items.isEmpty }
                try await eventually("the forward to listen") { try await !reason().hasPrefix("cannot listen") }
            }
        }
    }
}
