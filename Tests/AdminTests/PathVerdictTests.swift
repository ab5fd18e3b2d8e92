import AdminModel
import AdminOutput
import Support
import Testing

@Suite struct PathVerdictTests {
    private static let now = Timestamp(milliseconds: 1_000_000)

    private func row(_ from: String, _ to: String, loss: Double? = 0, age: Int64 = 0, isLimited: Bool = false) -> PathRow {
        var row = PathRow(
            from: from, to: to, rttSeconds: 0.01, lossRatio: loss, bytesPerSecond: 500_000,
            measuredAt: Timestamp(milliseconds: Self.now.milliseconds - 1_000 * age))
        if isLimited {
            row.limitedBy = .line
            row.reason = "the line's speed"
        }
        return row
    }

    private func healthy(_ one: String, _ other: String, age: Int64 = 0) -> [PathRow] {
        [self.row(one, other, age: age), self.row(other, one, age: age)]
    }

    private func sentence(_ path: [String], _ rows: [PathRow], times: [Double?] = [0.01], partners: Set<String> = []) -> String {
        let probes = times.map { time -> PingProbe in
            var probe = PingProbe(path: path, rttSeconds: time, reason: time == nil ? "no answer" : nil)
            probe.shortestRttSeconds = 0.01
            return probe
        }
        return PathVerdict(probes: probes, measured: rows.withDoubts(), partners: partners, now: Self.now).sentence
    }

    @Test func nothingNeedsEveryLegAtTheSameTime() {
        let path = ["w1", "c1", "w2"]
        let near = self.healthy("w1", "c1")
        #expect(self.sentence(path, near + self.healthy("c1", "w2")) == "Nothing limits the path between w1 and w2.")
        for far in [[], [self.row("c1", "w2")], self.healthy("c1", "w2", age: 90)] {
            #expect(
                self.sentence(path, near + far).hasSuffix("not known: the leg between c1 and w2 was not measured with the rest."))
        }
        #expect(self.sentence(path, self.healthy("w3", "c1")).contains("it has not been busy"))
        #expect(self.sentence(["w1", "c1"], self.healthy("w1", "c1", age: 90)).hasSuffix("last busy, 1m30s ago."))
    }

    @Test func aFarLegIsNamedAtBothEnds() {
        let rows = self.healthy("w1", "c1") + [self.row("w2", "c1", isLimited: true)]
        let limit = "w2 > c1, at 4.0 Mbit/s, is limited by the line's speed."
        #expect(self.sentence(["w1", "c1", "w2"], rows) == limit)
        #expect(self.sentence(["c1", "w1"], rows, partners: ["w2"]).hasSuffix("w1 can take, \(limit)"))
        #expect(self.sentence(["c1", "w1"], rows).hasPrefix("Nothing"))
    }

    @Test func aLinkWithAnotherControllerIsNoLegOfThePath() {
        var probe = PingProbe(path: ["w1", "c1", "w2"], rttSeconds: 0.01, reason: nil)
        probe.hops = [self.row("c2", "w2", isLimited: true)]
        #expect(PathVerdict(probes: [probe], measured: [], now: Self.now).sentence.hasPrefix("On another link"))
    }

    @Test func lossOrSilenceIsNoHealth() {
        let path = ["c1", "w1"]
        #expect(self.sentence(path, [self.row("c1", "w1"), self.row("w1", "c1", loss: 0.022)]).hasSuffix("it loses packets."))
        #expect(self.sentence(path, [self.row("c1", "w1"), self.row("w1", "c1", loss: nil)]).contains("w1 has not reported"))
        #expect(self.sentence(path, self.healthy("c1", "w1"), times: [0.01, nil]).contains("1 of 2 probes got no answer"))
        #expect([self.row("c1", "w1", isLimited: true), self.row("w1", "c1")].withDoubts()[1].doubt != nil)
    }

    @Test func aRelayedProbeIsComparedWithTheSumOfItsLegs() {
        let rows = self.healthy("w1", "c1", age: 10) + self.healthy("c1", "w2", age: 10)
        func sentence(after time: Double) -> String {
            let probe = PingProbe(path: ["w1", "c1", "w2"], rttSeconds: time, reason: nil)
            return PathVerdict(probes: [probe], measured: rows, now: Self.now).sentence
        }
        #expect(sentence(after: 0.18).hasPrefix("w1 > c1 > w2 takes 180.0 ms, against 20.0 ms"))
        #expect(sentence(after: 0.03).hasPrefix("Nothing limited"))
    }

    @Test func probesThatAllWaitOutweighAnOldMeasurement() {
        let rows = self.healthy("c1", "w1", age: 70)
        #expect(self.sentence(["c1", "w1"], rows, times: [0.468, 0.5]).hasPrefix("c1 > w1 takes 468.0 ms, against 10.0 ms"))
        #expect(self.sentence(["c1", "w1"], rows, times: [0.468, 0.012]).hasPrefix("Nothing limited"))
    }
}
