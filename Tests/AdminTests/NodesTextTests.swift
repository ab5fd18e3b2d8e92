import AdminClient
import AdminModel
import Testing

@Suite struct NodesTextTests {
    private var rows: [NodeRow] {
        var worker = NodeRow(name: "worker-berlin", role: .worker, state: .online)
        worker.nodeAddress = "198.19.0.1"
        worker.path = "linked to control-1,control-2"
        worker.findings = ["its Node has the InternalIP 192.168.1.11", "another"].map { .init(subject: nil, message: $0) }
        var other = NodeRow(name: "n1", role: .other, state: .unknown)
        other.nodeAddress = "10.0.0.21"
        return [worker, other]
    }

    @Test func aTerminalLosesAColumnAndGetsTheFindingsBelow() {
        #expect(
            NodesText.list(self.rows, width: 80) == """
                NAME           ROLE    STATE    VOTE  NODE ADDRESS  VERSION
                worker-berlin  worker  online   -     198.19.0.1    -
                n1             other   unknown  -     10.0.0.21     -
                (no room for PATH; see gotunnelctl nodes NAME)

                NAME           FINDING
                worker-berlin  its Node has the InternalIP 192.168.1.11
                worker-berlin  another

                """)
        #expect(NodesText.list(self.rows, width: 10).contains("worker-berlin  online   198.19.0.1\n"))
    }

    @Test func aPipeGetsOneLineForEachMachine() {
        let lines: [Substring] = NodesText.list(self.rows, width: nil).split(separator: "\n")
        #expect(lines.count == 3)
        #expect(lines[1].hasSuffix("linked to control-1,control-2  -        its Node has the InternalIP 192.168.1.11"))
    }

    @Test func anOrdinaryNodeIsAdvisedToJoinOnlyWithTheNodeNetwork() throws {
        let advice: String = try #require(NodesText.adviceOnOtherNodes(in: self.rows))
        #expect(advice.hasSuffix("gotunnelctl invite n1 --node-ip 10.0.0.21"))
        #expect(NodesText.adviceOnOtherNodes(in: [self.rows[1]]) == nil)
    }
}
