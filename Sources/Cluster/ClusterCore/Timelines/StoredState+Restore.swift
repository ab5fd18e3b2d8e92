import ClusterAPI
import Support
import TunnelWire

/// What a restore knows besides the state that it restores.
package struct Restoration: Sendable {
    /// The restored server. Its voter id is new, because the votes cast under the old one are forgotten.
    package var voter: Voter
    package var time: Timestamp
    /// The other controllers, as far as their addresses or their fates are known.
    package var others: [ServerName: FormerController] = [:]
    /// Where the controller that made the backup was dialled. It may still run, also under the name that this machine takes.
    package var origin: [PeerAddress] = []
    /// The highest term among the timelines that this one replaces, which a wrong clock may have set far ahead.
    package var replacedTerm: UInt64 = 0
    /// See `Timeline`.
    package var isFromBackup: Bool = true
    /// See `Timeline`.
    package var isAtOwnAddress: Bool = true

    package init(voter: Voter, time: Timestamp) {
        self.voter = voter
        self.time = time
    }
}

extension StoredState {
    /// The index of the newest write that it holds.
    package var index: CommitIndex { CommitIndex(era: self.state.era.number, ballot: self.ballot) }

    /// The same cluster on a new timeline, with one voter, which can lead without the servers that were lost.
    ///
    /// The cluster may have gone through many terms and migrations since this state was copied. No engine's term runs ahead of
    /// the time in milliseconds, so that serves as a term above all of them, and fencing tokens do not decrease. With etcd the
    /// position falls just short of the backup's, so that an intact etcd wins, and no timeline begins.
    package func restored(by restoration: Restoration) -> StoredState {
        var restored: StoredState = self
        restored.term = max(self.term + 1, restoration.replacedTerm + 1, UInt64(clamping: restoration.time.milliseconds))
        restored.votedFor = nil
        restored.state.voters = VoterSet(epoch: self.voters.epoch + 1, voters: [restoration.voter])
        restored.state.retired = []
        restored.state.records = self.records(after: restoration, term: restored.term)
        if self.state.era.engine == .embedded {
            // No server follows such a jump of the term within a cycle. From a later cycle, it takes the whole state.
            restored.state.era = Era(cycle: max(self.state.era.cycle + 1, restored.term))
            restored.ballot = Ballot(term: restored.term, sequence: 0)
        } else {
            restored.ballot = self.ballot.previous
        }
        restored.settled = restored.ballot
        return restored
    }

    private func records(after restoration: Restoration, term: UInt64) -> Records {
        var records: Records = self.state.records ?? [:]
        let timeline = Timeline(
            id: WireID(high: term, low: restoration.voter.id.low), parent: records.timeline?.id, base: self.index,
            isFromBackup: restoration.isFromBackup, isAtOwnAddress: restoration.isAtOwnAddress)
        records[Timeline.recordKey] = timeline.bytes
        // What the operator has agreed to at an earlier restore does not hold for this one.
        for (name, var former) in records.formerControllers where former.survivor != nil {
            former.fate = .lost
            records[FormerController.key(name)] = former.bytes
        }
        for name in Set(self.voters.voters.map(\.name)).union(restoration.others.keys) {
            var former: FormerController = restoration.others[name] ?? FormerController(.lost, addresses: [])
            former.voter = self.voters.voter(named: name)?.id ?? records.formerController(name)?.voter
            records[FormerController.key(name)] = former.bytes
        }
        records[FormerController.key(restoration.voter.name)] = nil
        records.origins = (restoration.origin + records.origins).distinct
        return records
    }
}

extension Ballot {
    /// No leader writes 2^32 times in a term.
    fileprivate var previous: Ballot {
        if self.sequence > 0 { return Ballot(term: self.term, sequence: self.sequence - 1) }
        return self.term > 0 ? Ballot(term: self.term - 1, sequence: 1 << 32) : self
    }
}
