import ClusterAPI
import Testing

@Suite struct HistoryTests {
    private func history(_ runs: [UInt32], from start: History = History()) -> History {
        runs.reduce(start) { $0.adding(writeAt: Ballot(term: 1, sequence: $0.latest.count + 1), run: $1) }
    }

    @Test func aForkIsFoundWhicheverSideIsLonger() {
        let snapshot = self.history([1, 1])
        let kept = self.history([1, 2], from: snapshot)
        for reverted in [self.history([3], from: snapshot), self.history([3, 3, 3, 4], from: snapshot)] {
            #expect(kept.contains(snapshot.latest) && reverted.contains(snapshot.latest))
            #expect(!kept.contains(reverted.latest) && !reverted.contains(kept.latest))
        }
        #expect(!snapshot.contains(kept.latest))
    }

    @Test func onlyTheLatestWriteMayBeUncommitted() {
        let history = self.history([1, 1, 2])
        #expect(history.committed(at: Ballot(term: 1, sequence: 3)) == history.latest)
        #expect(history.committed(at: .zero) == self.history([1, 1]).latest)
    }

    @Test func aWriteFollowsOnlyItsOwnPredecessor() {
        let next = self.history([1, 1, 2])
        #expect(next.follows(self.history([1, 1])))
        let passedOn = next.passedOn(at: Ballot(term: 9, sequence: 0))
        #expect(passedOn.follows(next) && !passedOn.follows(self.history([1, 1])))
        #expect(!next.follows(self.history([1])) && !next.follows(self.history([1, 3])))
    }

    @Test func aWriteOfAnEarlierVersionIsNotAccountedFor() {
        let election = Ballot(term: 2, sequence: 0)
        let history = self.history([1]).passedOn(at: election)
        #expect(history.accounts(for: election) && history.latest == self.history([1]).latest)
        #expect(!history.accounts(for: Ballot(term: 2, sequence: 1)) && !History().accounts(for: election))
    }

    @Test func aLongHistoryFitsItsRecordAndTakesWhatItHasForgottenAsContained() {
        let long = self.history(Array(1...500))
        #expect(long.bytes.count <= RecordLimits.value && History(long.bytes) == long)
        #expect(long.contains(self.history([1, 2]).latest))
        #expect(History(long.bytes.dropLast()).isEmpty)
    }
}
