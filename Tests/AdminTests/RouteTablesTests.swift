import AdminModel
import AdminOutput
import Testing

@Suite struct RouteTablesTests {
    private func text(_ rows: [RouteRow]) -> String { RouteTables.text(of: rows, isForTerminal: false) }

    private func node(_ name: String, _ address: String, via: RouteRow.Via?, reason: String? = nil) -> [RouteRow] {
        zip([name, address], [RouteRow.Kind.node, .address]).map {
            RouteRow(destination: $0, kind: $1, via: via, state: reason == nil ? .ok : .offline, reason: reason)
        }
    }

    @Test func aControllerShowsProblemsThenPathsThenOneLineForEachNode() {
        var rows: [RouteRow] = self.node("c1", "10.0.0.11", via: .direct) + self.node("c2", "10.0.0.12", via: .direct)
        rows += self.node("w1", "198.19.0.1", via: .client("w1")) + self.node("w4", "198.19.0.4", via: nil, reason: "not linked")
        rows += [
            RouteRow(destination: "10.0.0.11", kind: .nodeNetwork, via: .local, reason: "no fallback"),
            RouteRow(destination: "198.19.0.1", kind: .nodeNetwork, via: .client("w1")),
            RouteRow(destination: "fd00::1", kind: .nodeNetwork, via: .client("w1")),
            RouteRow(path: "w1 > w2", problem: nil), RouteRow(path: "w1 > w3", problem: "NAT"),
            RouteRow(path: "w1 > w5", problem: "NAT"), RouteRow(path: "w2 > w3", problem: "NAT"),
        ]
        #expect(
            self.text(rows) == """
                NEEDS ATTENTION  VIA    STATE    REASON
                w4, 198.19.0.4   -      offline  not linked
                10.0.0.11        local  ok       no fallback

                PATH         VIA          REASON
                w1 > w2      direct link  -
                w1 > w3, w5  servers      NAT
                w2 > w3      servers      NAT

                DESTINATION              VIA
                c1, 10.0.0.11            no tunnel
                c2, 10.0.0.12            no tunnel
                w1, 198.19.0.1, fd00::1  client w1

                """)
    }

    @Test func aWorkerShowsTheAddressOfADirectLinkAndNoEmptyTable() {
        var path = RouteRow(path: "w2", problem: nil)
        (path.address, path.choice) = ("192.168.1.12", "it is faster")
        #expect(
            self.text([RouteRow(destination: "0.0.0.0:17100", kind: .path, via: .listener), path]) == """
                PATH  VIA          REASON
                w2    direct link  at 192.168.1.12: it is faster

                DESTINATION    VIA
                0.0.0.0:17100  this worker's listener

                """)
    }

    @Test func aTerminalGetsOneDestinationALineAndTheReasonBelow() {
        let rows: [RouteRow] =
            self.node("w4", "198.19.0.4", via: nil, reason: "not linked") + self.node("c1", "10.0.0.11", via: .direct)
            + [RouteRow(path: "w1 > w3", problem: "NAT"), RouteRow(path: "w1 > w5", problem: "NAT")]
        #expect(
            RouteTables.text(of: rows, isForTerminal: true) == """
                NEEDS ATTENTION  VIA  STATE
                w4               -    offline
                198.19.0.4       -    offline
                  not linked

                PATH     VIA
                w1 > w3  relayed by a controller
                w1 > w5  relayed by a controller
                  not direct: NAT

                DESTINATION  VIA
                c1           this controller's network
                10.0.0.11    this controller's network

                """)
    }

    @Test func manyDestinationsTakeSeveralLines() {
        let rows: [RouteRow] = (1...7).map { RouteRow(destination: "\($0)", kind: .nodeNetwork, via: .tunnel) }
        #expect(self.text(rows) == "DESTINATION    VIA\n1, 2, 3, 4, 5  tunnel\n6, 7           tunnel\n")
    }
}
