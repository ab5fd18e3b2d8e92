import Addresses
import AdminModel
import Settings
import Testing

@testable import Doctor
@testable import Provisioning

/// w1's rules reject all input and all that is forwarded, and a probe was traced.
@Suite struct FirewallReadingTests {
    private let needs = FirewallNeeds(port: 17_100, mark: 0x1000, nodeNetwork: .client)

    /// The traffic of which the check `firewall` no longer speaks.
    private func withdrawn(
        in input: String?, out output: String? = nil, on machine: String = "w1", isForeignRule: Bool = true,
        needs: FirewallNeeds? = nil
    ) throws -> [FirewallRule] {
        let needs = needs ?? self.needs
        let rules = "*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n-A INPUT -j REJECT\n-A FORWARD -j REJECT\nCOMMIT\n"
        let blocks = PlainFirewall.blocks(of: needs, uplink: "eth0", in: FirewallListing(iptables: rules, nft: ""))
        var traced = TracedFindings(FirewallDiagnosis(neighbours: NeighbourFacts(blocks: blocks), needs: needs).findings)

        var obstacle = TraceReport.Obstacle("a rule stops it", remedy: nil)
        obstacle.isForeignRule = isForeignRule
        var end = TraceReport.End(.request, packet: "P")
        end.input = input
        end.output = output
        end.obstacle = obstacle
        var evidence = TraceVerdict.Evidence(outcome: Probe.Outcome(.failed))
        evidence.reports = [(machine, TraceReport(ends: [end]))]
        var lead = Lead(address: .loopback)
        lead.interceptionMark = input == "cni0" ? needs.markText : nil
        traced.withdrawReading(on: "w1", for: try #require(TraceVerdict(evidence)), lead)

        let message = traced.result.map(\.message).joined()
        return needs.rules.filter { !message.contains($0.traffic) }
    }

    @Test func onlyTheTrafficThatWasTracedIsLeftToTheTrace() throws {
        #expect(try self.withdrawn(in: "gotunnel0") == [.inputFromDevice])
        #expect(try self.withdrawn(in: "gotunnel0", out: "eth0") == [.forwardFromDevice])
        #expect(try self.withdrawn(in: "cni0", out: "gotunnel0") == [.forwardToDevice])
        #expect(try self.withdrawn(in: "cni0") == [.intercepted(mark: 0x1000)])
        #expect(try self.withdrawn(in: "cni0", needs: FirewallNeeds(mark: 0x1000)) == [.intercepted(mark: 0x1000)])
    }

    @Test func aTraceThatNamesSomethingElseTakesNothingBack() throws {
        #expect(try self.withdrawn(in: "gotunnel0", on: "w2").isEmpty)
        #expect(try self.withdrawn(in: "gotunnel0", isForeignRule: false).isEmpty)
        #expect(try self.withdrawn(in: "eth0").isEmpty)
        #expect(try self.withdrawn(in: nil, out: "gotunnel0").isEmpty)
    }
}
