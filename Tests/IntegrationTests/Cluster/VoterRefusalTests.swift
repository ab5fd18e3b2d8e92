import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

extension Integration.Cluster {
    /// A change that is invalid or would lose the quorum is refused with a reason and has no effect.
    @Suite struct VoterRefusalTests {
        private typealias Voting = VoterTests

        @Test func whatMakesNoSenseIsRefused() async throws {
            try await ServerGroup.with(GroupSetup(servers: 2, isCluster: true)) { group in
                let agreement = try await group.agreement(voters: group.servers)
                let (leader, other) = (agreement.leader, group.others(than: agreement.leader)[0])
                for server in group.servers {
                    try await Voting.refuse(
                        server, "add", "nobody", "no server called nobody is linked to the leader: start it, then add it")
                    try await Voting.refuse(server, "init", nil, "this server already belongs to a cluster")
                    try await Voting.refuse(server, "transfer", "nobody", "nobody is not a voter that the leader can reach")
                }
                #expect(try await group.agreement() == agreement, "expected nothing to have changed")
                try await Voting.change(other, "remove", other.name, says: "\(other.name) is no longer a voter")
                try await group.agreement(voters: [leader])
                for server in group.servers {
                    try await Voting.refuse(
                        server, "remove", leader.name, "\(leader.name) is the only voter: add another before you remove it")
                    try await Voting.refuse(
                        server, "transfer", other.name, "\(other.name) is not a voter that the leader can reach")
                }
                try await group.agreement(voters: [leader])
            }
        }

        /// One of three is down. Removing another would leave no quorum to undo the change.
        @Test func aVoterThatIsNeededIsNotRemoved() async throws {
            try await ServerGroup.with(GroupSetup(isCluster: true)) { group in
                let first = try await group.agreement(voters: group.servers)
                let others = group.others(than: first.leader)
                try await others[0].kill()
                let rest = [first.leader, others[1]].sorted { $0.number < $1.number }
                try await group.agreement(of: rest)
                try await Voting.refuse(
                    first.leader, "remove", others[1].name, "without \(others[1].name) only 1 of 2 voters would be up")
                #expect(try await group.agreement(of: rest, voters: group.servers).leader === first.leader)
                try await Voting.change(first.leader, "remove", others[0].name, says: "\(others[0].name) is no longer a voter")
                try await group.agreement(of: rest, voters: rest)
            }
        }

        /// If a server that is down became a voter, the quorum would depend on it.
        @Test func aServerThatIsDownGetsNoVote() async throws {
            try await ServerGroup.with(GroupSetup(servers: 3, isCluster: true, initialVoters: 2)) { group in
                let voters = Array(group.servers.prefix(2))
                let agreement = try await group.agreement(voters: voters)
                try await group.servers[2].kill()
                try await eventually("\(group.servers[2].name) to be dead") {
                    try await group.state(of: group.servers[2], at: agreement.leader) == "dead"
                }
                try await Voting.refuse(
                    voters[0], "add", "server-3", "no server called server-3 is linked to the leader: start it, then add it")
                #expect(try await group.agreement(of: voters) == agreement)
            }
        }

        /// A typo must not look like the successful removal of a voter.
        @Test func aNameThatNobodyHasIsNotRemoved() async throws {
            try await ServerGroup.with(GroupSetup(servers: 1, isCluster: true, links: 1)) { group in
                let agreement = try await group.agreement(voters: group.servers)
                try await Voting.refuse(group.servers[0], "remove", "sever-1", "no server called sever-1 is or was a voter")
                #expect(try await group.agreement() == agreement)
            }
        }
    }
}
