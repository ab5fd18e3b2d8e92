import AdminModel
import AdminOutput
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

    private func cluster(builds: [String]) -> [NodeRow] {
        var controller = NodeRow(name: "c1", role: .controller, state: .online)
        controller.vote = .leader
        controller.path = "this machine"
        var worker = NodeRow(name: "w1", role: .worker, state: .online)
        worker.path = "linked to c1,c2,c3"
        return zip([controller, worker], builds).map { row, build in
            var row = row
            row.version = "0.7.0"
            row.build = build
            return row
        }
    }

    @Test func emptyColumnsAndThenEqualVersionsGoBeforeThePath() {
        let rows = self.cluster(builds: ["0.7.0+1182.g048d2d69", "0.7.0+1182.g048d2d69"])
        #expect(NodesText.list(rows, width: 100).hasPrefix("NAME  ROLE        STATE   VOTE    NODE ADDRESS  PATH  "))
        #expect(NodesText.list(rows, width: 80).hasPrefix("NAME  ROLE        STATE   VOTE    PATH                VERSION\n"))
        #expect(
            NodesText.list(rows, width: 60) == """
                NAME  ROLE        STATE   VOTE    PATH
                c1    controller  online  leader  this machine
                w1    worker      online  -       linked to c1,c2,c3
                (all versions are 0.7.0+1182.g048d2d69)

                """)
    }

    @Test func versionsThatDifferOutlastThePath() {
        #expect(
            NodesText.list(self.cluster(builds: ["0.7.0+1182.g048d2d69", "0.7.0"]), width: 60) == """
                NAME  ROLE        STATE   VOTE    VERSION
                c1    controller  online  leader  0.7.0+1182.g048d2d69
                w1    worker      online  -       0.7.0
                (no room for PATH; see gotunnelctl nodes NAME)

                """)
    }

    @Test func aTerminalLosesAColumnAndGetsTheFindingsBelow() {
        #expect(
            NodesText.list(self.rows, width: 60) == """
                NAME           ROLE    STATE    NODE ADDRESS
                worker-berlin  worker  online   198.19.0.1
                n1             other   unknown  10.0.0.21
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
