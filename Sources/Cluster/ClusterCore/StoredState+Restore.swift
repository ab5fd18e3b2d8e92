import ClusterAPI
import Support
import TunnelWire

extension StoredState {
    /// Of the newest write that it holds.
    package var index: CommitIndex { CommitIndex(era: self.state.era.number, ballot: self.ballot) }

    /// The same cluster with one voter, which can lead without the servers that were lost.
    ///
    /// The cluster may have gone through many terms since this state was copied. With Raft, the time serves as a term above all of
    /// them, so fencing tokens do not decrease, and a server that returns with its old state follows. It is in seconds, because
    /// no server follows a jump beyond `Election.maximumTermJump`. With etcd the position stays, so a later state there wins.
    /// - Parameter voter: with a new id, because the votes of the old one are forgotten.
    package func restored(as voter: Voter, now: Timestamp) -> StoredState {
        var restored: StoredState = self
        restored.state.voters = VoterSet(epoch: self.voters.epoch + 1, voters: [voter])
        restored.state.retired = []
        restored.votedFor = nil
        if self.state.era.engine == .embedded {
            restored.term = max(self.term + 1, UInt64(clamping: now.wholeSeconds))
            restored.ballot = Ballot(term: restored.term, sequence: 0)
        }
        restored.settled = restored.ballot
        return restored
    }
}
