import AdminModel
import AdminOutput
import Support
import Testing

@Suite struct PingTextTests {
    @Test func eachPathHasASummaryAndTheLatestComesLast() {
        var relayed = PingProbe(path: ["w1", "c1", "w2"], rttSeconds: nil, reason: "no answer within 3 s")
        relayed.relayReason = "dialling"
        let direct = [0.001, 0.005].map { PingProbe(path: ["w1", "w2"], rttSeconds: $0, reason: nil) }
        #expect(
            PingText.summary(of: [direct[0], relayed, direct[1]]) == """
                w1 > c1 > w2: 0 of 1 answered (relayed by a controller; not direct: dialling)
                w1 > w2: 2 of 2 answered, min 1.0 ms, avg 3.0 ms, max 5.0 ms

                """)
    }

    @Test func aPathShowsItsFiguresAndItsAge() {
        let time = Timestamp(milliseconds: 0)
        var slow = PathRow(from: "c1", to: "w1", rttSeconds: 0.04, lossRatio: 0.021, bytesPerSecond: 1_175_000, measuredAt: time)
        slow.reason = "packet loss on the line"
        let back = PathRow(from: "w1", to: "c1", rttSeconds: 0.04, lossRatio: nil, bytesPerSecond: 8_000, measuredAt: time)
        #expect(
            Tables.paths([slow, back], now: Timestamp(milliseconds: 70_000)).render() == """
                PATH         RTT   LOSS     TRAFFIC  MEASURED   LIMITED BY
                c1 > w1  40.0 ms  2.1 %  9.4 Mbit/s  1m10s ago  packet loss on the line
                w1 > c1  40.0 ms      -   64 kbit/s  1m10s ago  nothing

                """)
        #expect(slow.isPart(of: ["w1", PingProbe.forwarded, "c1"]))
        #expect(!slow.isPart(of: ["w1", "c2", "c1"]))
    }
}
