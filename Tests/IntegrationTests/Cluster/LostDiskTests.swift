import Foundation
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// A voter that lost its state directory has lost its Raft state, so it may not vote until it is made a voter again.
    @Suite struct LostDiskTests {
        @Test(.long) func aVoterWithoutItsDiskHasNoVote() async throws {
            let setup = GroupSetup(hasExposure: true, hasPicked: true, isCluster: true)
            try await ServerGroup.with(setup) { group in
                let first = try await group.agreement(voters: group.servers)
                let port = try await group.pickedPort()
                let lost = group.others(than: first.leader)[0]
                try await Self.loseDisk(lost, group)
                // Its name is still in the voter list, but that entry does not refer to this server.
                let second = try await group.agreement(voters: group.servers)
                #expect(second.id == first.id)
                #expect(try await lost.admin.status()["role"].text == "learner")
                // It serves like the others, and listens on the ports that were allocated before it lost its state.
                try await group.whenMapped([group.mapped, port])
                let (next, rest) = try await Self.expectNoVote(of: lost, group)

                // With both other servers back, nothing has been lost.
                try await group.start([rest])
                let third = try await group.agreement(voters: group.servers, least: next.term)
                try await Integration.Cluster.VoterTests.change(lost, "add", lost.name, says: "\(lost.name) is a voter")
                try await Self.whenVoter(lost, group)
                try await group.agreement(voters: group.servers)
                // Its vote counts now: the cluster keeps its quorum when another server fails.
                try await third.leader.kill()
                let last = try await group.agreement(of: group.others(than: third.leader), least: third.term + 1)
                #expect(last.id == first.id)
                try await group.whenMapped([group.mapped, port], at: group.others(than: third.leader))
                #expect(try await group.pickedPort(at: group.others(than: third.leader)) == port)
            }
        }

        /// Two of three machines are lost for good: the survivor bootstraps the cluster again, as
        /// docs/reference/cluster-maintenance.md describes.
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

                // A new machine replaces a lost one.
                try FileManager.default.removeItem(atPath: group.folder[lost[0].state])
                try await group.start([lost[0]])
                try await group.agreement(of: [last, lost[0]], voters: [last])
                try await Integration.Cluster.VoterTests.change(last, "add", lost[0].name, says: "\(lost[0].name) is a voter")
                try await group.agreement(of: [last, lost[0]], voters: [last, lost[0]])
                try await group.whenMapped([group.mapped], at: [last, lost[0]])
            }
        }

        /// Stops the other voter beside the leader: one voter plus the server that lost its vote are no quorum. Returns the
        /// previous agreement and the stopped server.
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
            // No leader is elected within three times the duration of an election.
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
