import Addresses
import AdminModel
import Testing

@testable import Doctor

@Suite struct TraceVerdictTests {
    private let rule = TraceReport.Obstacle("a rule drops it", remedy: "remove it")

    private func end(
        _ leg: TraceReport.Leg, in input: String? = nil, out output: String? = nil, stopped: Bool = false
    )
        -> TraceReport.End
    {
        var end = TraceReport.End(leg, packet: "P")
        (end.input, end.output, end.obstacle) = (input, output, stopped ? self.rule : nil)
        return end
    }

    private func verdict(
        _ c1: [TraceReport.End], _ w1: [TraceReport.End]?, _ result: Probe.Outcome.Result = .failed
    ) -> TraceVerdict? {
        var evidence = TraceVerdict.Evidence(sender: "c1", receiver: "w1", outcome: Probe.Outcome(result))
        evidence.reports = [("c1", TraceReport(ends: c1))] + (w1.map { [("w1", TraceReport(ends: $0))] } ?? [])
        if w1 == nil { evidence.refusals["w1"] = "it is too old" }
        return TraceVerdict(evidence)
    }

    @Test func theNetworkIsBlamedOnlyIfBothEndsHaveTraced() {
        let sent = [self.end(.request, out: "eth0")]
        #expect(self.verdict(sent, [])?.text.hasSuffix("did not arrive on w1, so the network between them drops it") == true)
        #expect(self.verdict(sent, nil)?.text == "The request (P) left c1 by eth0, and w1 could not trace it: it is too old")
        let answered = [self.end(.request, in: "eth0"), self.end(.reply, out: "eth0")]
        #expect(self.verdict(sent, answered)?.text.hasPrefix("The reply (P) left w1 by eth0, and did not arrive on c1") == true)
    }

    @Test func whatEntersAnOverlaysDeviceHasNotBeenSeenToLeave() {
        var entered = self.end(.request, out: "flannel.1")
        entered.entersDevice = true
        #expect(self.verdict([entered], [])?.text == "The request (P) entered flannel.1 on c1, and was not seen again")
    }

    @Test func theEarliestStopIsTheCause() {
        let c1 = [self.end(.request, out: "eth0"), self.end(.reply, in: "eth0", stopped: true)]
        let verdict = self.verdict(c1, [self.end(.request, in: "eth0", stopped: true)], .refused)
        #expect(verdict?.text == "The request (P) reached w1 by eth0, where a rule drops it")
        #expect(verdict?.culprit?.machine == "w1")
        #expect(self.verdict(c1, [], .answered) == nil)
    }

    private func finding(_ status: Finding.Status, _ subject: String, _ change: (inout Lead) -> Void = { _ in }) -> Finding {
        var lead = Lead(address: IPAddress(ipv4: 1))
        change(&lead)
        return Finding(.nodes, status, about: subject, "fails", remedy: "look").with(lead)
    }

    private func explained(_ findings: [Finding], by verdict: TraceVerdict?) throws -> [String] {
        var traced = TracedFindings(findings)
        for (index, _) in traced.leads { traced.explain(index, by: try #require(verdict)) }
        return traced.result.map { "\($0.status) \($0.subject ?? ""): \($0.message)" }
    }

    @Test func oneCauseIsNamedOnce() throws {
        let verdict = self.verdict([self.end(.request, stopped: true)], [])
        #expect(
            try self.explained([self.finding(.warning, "w2"), self.finding(.fault, "w1")], by: verdict) == [
                "fault w1, w2: fails. The request (P) did not leave c1, where a rule drops it"
            ])
    }

    @Test func anotherSymptomOfOneCauseIsNotGivenTheFirstOnesWords() throws {
        var node = self.finding(.fault, "Node w1")
        node.machine = "w1"
        let others = ["w1", "w2"].map { Finding(.nodes, .warning, about: $0, "is cut off").with(node.lead) }
        #expect(
            try self.explained([node] + others, by: self.verdict([self.end(.request, stopped: true)], [])) == [
                "fault Node w1: fails. The request (P) did not leave c1, where a rule drops it. That also stops the probes of w2"
            ])
    }

    @Test func aPodsPacketThatMissesTheOverlayBlamesARoute() {
        var evidence = TraceVerdict.Evidence(
            sender: "w1", receiver: "w2", outcome: Probe.Outcome(.failed), isForPod: true, crossesTunnel: true)
        evidence.reports = [("w1", TraceReport(ends: [self.end(.request, out: "wg0")])), ("w2", TraceReport(ends: []))]
        #expect(TraceVerdict(evidence)?.text.hasSuffix("and not by the CNI's overlay, so a route on w1 diverts it") == true)
    }

    @Test func aKubeletThatDoesNotListenIsOneLine() throws {
        var traced = TracedFindings([self.finding(.fault, "w1") { $0.remedyIfNothingListens = "start it" }])
        let refusal = self.verdict([self.end(.reply, in: "eth0")], [self.end(.reply, out: "eth0")], .refused)
        traced.explain(0, by: try #require(refusal))
        #expect(traced.result.map(\.line) == ["w1 | fails | start it"])
    }

    @Test func aRefusalIsAFaultOnlyIfARuleHasSentIt() throws {
        let refused = [self.finding(.ok, "w1") { $0.suspicion = "is refused" }]
        let byTarget = self.verdict([self.end(.reply, in: "eth0")], [self.end(.reply, out: "eth0")], .refused)
        #expect(try self.explained(refused, by: byTarget) == ["ok w1: fails"])
        let byRule = self.verdict([], [self.end(.request, in: "eth0", stopped: true)], .refused)
        #expect(try self.explained(refused, by: byRule).first?.hasPrefix("fault w1: is refused. The request") == true)
    }

    @Test(arguments: [(true, true, "warning"), (true, false, "fault"), (false, true, "fault")])
    func aNetworkPolicyBeforeAPodIsOnlyAWarning(isForPod: Bool, isPolicy: Bool, status: String) throws {
        var end = self.end(.request, in: "flannel.1", stopped: true)
        end.obstacle?.isNetworkPolicy = isPolicy
        for before: Finding.Status in [.ok, .fault] {
            let finding = self.finding(before, "w1") { $0.mayMeetPolicy = isForPod }
            #expect(try self.explained([finding], by: self.verdict([], [end])).first?.hasPrefix(status) == true)
        }
    }

    @Test func anotherMachinesAnswerIsMadePrintable() {
        let check = InquiryAnswer.Check(
            check: "later", status: "new", message: "\u{1b}[2J" + String(repeating: "x", count: 5_000))
        let findings = RemoteDiagnosis.findings(in: InquiryAnswer(checks: [check]), of: "w1", unasked: .fault)
        #expect(findings.map { [$0.message.contains("\u{1b}"), $0.message.count > 1_100] } == [[false, false]])
    }
}
