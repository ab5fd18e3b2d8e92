import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

/// An impossibly high term is a bug in the sender. Adopting it would store it on every disk and leave no room for a next term.
@Suite struct ImpossibleTermTests {
    private var rng = SystemRandomNumberGenerator()
    private let now = Instant(nanoseconds: 1_000_000_000)
    private let own = Voter(name: "a", id: WireID(high: 1, low: 1))
    private let other = Voter(name: "b", id: WireID(high: 2, low: 2))
    private var electorate: Electorate {
        Electorate(
            voters: VoterSet(epoch: 1, voters: [self.own, self.other]), settledEpoch: 1, cluster: nil, ballot: .zero,
            bootstrapPeers: nil)
    }

    private mutating func election() -> Election {
        Election(own: self.own, term: 7, votedFor: nil, configuration: ElectionConfiguration(), now: self.now, rng: &self.rng)
    }

    @Test(arguments: [UInt64.max, UInt64.max - 1, 1 << 40])
    mutating func itIsNotFollowed(term: UInt64) {
        var election = self.election()
        let messages: [ElectionMessage] = [
            .heartbeat(LeaderHeartbeat(term: term, leader: self.other, cluster: nil, round: 1, committed: .zero)),
            .heartbeatReply(LeaderHeartbeatReply(term: term, voter: self.other, round: 1, ballot: .zero)),
            .voteReply(VoteReply(term: term, voter: self.other, isPrevote: false, isGranted: false, ballot: .zero)),
            .voteRequest(
                VoteRequest(term: term, candidate: self.other, cluster: nil, epoch: 1, isPrevote: false, isTransfer: true)),
        ]
        for message in messages {
            #expect(election.received(message, from: "b", self.electorate, now: self.now, rng: &self.rng).isEmpty)
        }
        #expect(election.heard(term: term, leader: "b", now: self.now, rng: &self.rng).isEmpty)
        #expect(election.term == 7)
        // It still becomes a candidate as usual.
        let later = election.deadline
        #expect(!election.onTimer(self.electorate, now: later, rng: &self.rng).isEmpty)
    }

    @Test mutating func aServerThatWasAwayForLongFollows() {
        var election = self.election()
        #expect(election.heard(term: 5_000_000, leader: "b", now: self.now, rng: &self.rng) == [.persist])
        #expect(election.term == 5_000_000)
    }
}
