import Foundation
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// A voter whose state directory is gone has forgotten its promises, so its vote counts no more until it is given anew.
    @Suite struct LostDiskTests {
        @Test func aVoterWithoutItsDiskHasNoVote() async throws {
            let setup = GroupSetup(hasExposure: true, hasPicked: true, isCluster: true)
            try await ServerGroup.with(setup) { group in
                let first = try await group.agreement(voters: group.servers)
                let port = try await group.pickedPort()
                let lost = group.others(than: first.leader)[0]
                try await Self.loseDisk(lost, group)
                // Its name is still among the voters; that voter is not this server.
                let second = try await group.agreement(voters: group.servers)
                #expect(second.id == first.id)
                #expect(try await lost.admin.status()["role"].text == "learner")
                // It serves like the others, and listens on what was given out before it forgot.
                try await group.whenMapped([group.mapped, port])
                let (next, rest) = try await Self.expectNoVote(of: lost, group)

                // With both of the others back, nothing was lost meanwhile.
                try await group.start([rest])
                let third = try await group.agreement(voters: group.servers, least: next.term)
                try await Integration.Cluster.VoterTests.change(lost, "add", lost.name, says: "\(lost.name) is a voter")
                try await Self.whenVoter(lost, group)
                try await group.agreement(voters: group.servers)
                // Now it counts: with it, the majority goes on without another server.
                try await third.leader.kill()
                let last = try await group.agreement(of: group.others(than: third.leader), least: third.term + 1)
                #expect(last.id == first.id)
                try await group.whenMapped([group.mapped, port], at: group.others(than: third.leader))
                #expect(try await group.pickedPort(at: group.others(than: third.leader)) == port)
            }
        }

        /// Two machines of three burned down: the last one founds the cluster anew, as docs/clustering.md says.
        @Test func theSurvivorsBootstrapAgain() async throws {
            try await ServerGroup.with(GroupSetup(hasExposure: true, isCluster: true)) { group in
                let first = try await group.agreement(voters: group.servers)
                let (last, lost) = (group.servers[0], Array(group.servers.dropFirst()))
                for server in lost { try await server.kill() }
                try await last.kill()
                let state = group.folder[last.state] + "/cluster.state"
                try FileManager.default.moveItem(atPath: state, toPath: group.folder["cluster.state.lost"])
                try await group.start([last])
                #expect(try await last.admin.ctl("cluster", "init").end == .exit(0))
                let second = try await group.agreement(of: [last], voters: [last])
                #expect(second.id != first.id)
                try await group.whenMapped([group.mapped], at: [last])

                // A new machine in the place of a lost one.
                try FileManager.default.removeItem(atPath: group.folder[lost[0].state])
                try await group.start([lost[0]])
                try await group.agreement(of: [last, lost[0]], voters: [last])
                try await Integration.Cluster.VoterTests.change(last, "add", lost[0].name, says: "\(lost[0].name) is a voter")
                try await group.agreement(of: [last, lost[0]], voters: [last, lost[0]])
                try await group.whenMapped([group.mapped], at: [last, lost[0]])
            }
        }

        /// Stops the leader's other voter: one voter and the one without its vote are no majority. Returns what was agreed and
        /// the server that is down.
        private static func expectNoVote(
            of lost: GroupServer, _ group: ServerGroup
        ) async throws -> (ClusterAgreement, down: GroupServer) {
            let agreement = try await group.agreement()
            guard let down = group.others(than: lost, agreement.leader).first else { throw TestError("expected a third server") }
            try await down.kill()
            try await eventually("the leader to step down without a majority", within: .seconds(20)) {
                for server in [agreement.leader, lost] where try await server.admin.status()["leader"] != .null { return false }
                return true
            }
            // As long as an election takes three times over, nobody is elected.
            for _ in 0..<30 {
                try await Task.sleep(for: .milliseconds(100))
                for server in [agreement.leader, lost] {
                    let status = try await server.admin.status()
                    guard status["leader"] == .null else {
                        throw TestError("expected no leader, \(server.name) says \(status["leader"])")
                    }
                }
            }
            #expect(try await lost.admin.status()["role"].text == "learner")
            return (agreement, down)
        }

        private static func loseDisk(_ server: GroupServer, _ group: ServerGroup) async throws {
            try await server.kill()
            try FileManager.default.removeItem(atPath: group.folder[server.state])
            try await group.start([server])
        }

        private static func whenVoter(_ server: GroupServer, _ group: ServerGroup) async throws {
            try await eventually("\(server.name) to be a voter", within: .seconds(20)) {
                ["follower", "leader"].contains(try await server.admin.status()["role"].text)
            }
        }
    }
}
