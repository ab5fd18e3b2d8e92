import ClusterAPI
import TunnelWire

/// The voters whose votes count, as far as this server knows.
package struct Electorate: Sendable {
    /// The latest voter set; its epoch is 0 before the bootstrap.
    package var voters: VoterSet
    /// The epoch of the latest voter set known to be committed; 0 if there is none.
    package var settledEpoch: UInt64
    package var cluster: WireID?
    /// The ballot of the state that this server holds.
    package var ballot: Ballot
    /// The servers that must agree to the bootstrap; nil on a server that takes no part in it.
    package var bootstrapPeers: BootstrapPeers?
    private let mutation: Mutation

    package init(
        voters: VoterSet, settledEpoch: UInt64, cluster: WireID?, ballot: Ballot, bootstrapPeers: BootstrapPeers?,
        mutation: Mutation = Mutation(nil)
    ) {
        self.voters = voters
        self.settledEpoch = settledEpoch
        self.cluster = cluster
        self.ballot = ballot
        self.bootstrapPeers = bootstrapPeers
        self.mutation = mutation
    }

    /// The servers that bootstrap a cluster. Before there is a voter set they must agree unanimously, so that two bootstraps
    /// cannot both succeed.
    package struct BootstrapPeers: Equatable, Sendable {
        /// How many there are, this server included.
        package var count: Int
        /// Equal on all servers that are configured with the same peers; 0 for a bootstrap that an operator requested.
        package var digest: UInt64

        package init(count: Int, digest: UInt64) {
            self.count = count
            self.digest = digest
        }
    }

    var isBootstrapped: Bool { self.voters.epoch > 0 }

    /// Whether this voter's vote counts.
    func includes(_ voter: Voter) -> Bool {
        guard self.isBootstrapped else { return self.bootstrapPeers != nil }
        if self.mutation(.voteWithoutDisk) { return self.voters.voter(named: voter.name) != nil }
        return self.voters.contains(voter)
    }

    func isOnlyVoter(_ voter: Voter) -> Bool { self.voters.voters == [voter] }

    var quorum: Int { self.mutation(.leadAlone) ? 1 : self.voters.quorum }

    /// Whether these votes win an election.
    func isEnough(_ grants: some Collection<Voter>) -> Bool {
        guard self.isBootstrapped else {
            // Count names: a peer that voted, lost its disk and voted again counts once.
            return self.bootstrapPeers.map { Set(grants.map(\.name)).count >= $0.count } ?? false
        }
        return grants.count { self.includes($0) } >= self.quorum
    }
}
