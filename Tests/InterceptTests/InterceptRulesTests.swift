import Addresses
import Settings
import Testing

@testable import Intercept
@testable import Netlink

@Suite struct InterceptRulesTests {
    private let targets = ["10.0.0.11:6443", "[fd00::11]:6443", "api:6443"].compactMap { HostPort($0) }

    private func rulesets(hasIPv6: Bool) -> [Ruleset] {
        var settings = InterceptSettings()
        (settings.mark, settings.port) = (0x20, 9)
        let rules = InterceptRules(settings, hasIPv6: hasIPv6)
        return [rules.apiserver(at: self.targets), rules.pods(in: [], kubelets: self.targets)]
    }

    @Test func addressesGoToTheSetOfTheirFamily() {
        let ruleset = self.rulesets(hasIPv6: true)[0]
        #expect(ruleset.sets.map(\.elements) == [.endpoints([self.targets[0]]), .endpoints([self.targets[1]])])
        #expect(
            ruleset.chains[0].rules == [
                [.setConnectionMark(0x20), .setMark(0x20)],
                [.transport(.tcp), .tproxy(.ipv4, port: 9)], [.transport(.udp), .tproxy(.ipv4, port: 9)],
                [.transport(.tcp), .tproxy(.ipv6, port: 9)], [.transport(.udp), .tproxy(.ipv6, port: 9)],
            ])
    }

    @Test func ipv6IsLeftOutWhereThereIsNone() {
        for ruleset in self.rulesets(hasIPv6: false) {
            #expect(!ruleset.sets.isEmpty)
            #expect(ruleset.sets.allSatisfy { $0.family == .ipv4 })
            #expect(ruleset.chains[0].rules.count == 3)
        }
    }

    @Test func onlyADestinationLeadsToAListener() {
        let diverting = self.rulesets(hasIPv6: true).flatMap(\.chains).flatMap(\.rules).filter { $0.contains(.goto("divert")) }
        #expect(!diverting.isEmpty)
        #expect(diverting.allSatisfy { $0.contains { if case .destination = $0 { true } else { false } } })
    }

    @Test(arguments: [
        ("10.0.1.0/24 10.0.0.0/24 10.0.3.0/24", "10.0.0.0-10.0.2.0 10.0.3.0-10.0.4.0"),
        ("10.0.0.0/24 10.0.0.0/16 10.0.255.0/24", "10.0.0.0-10.1.0.0"),
        ("255.0.0.0/8 255.1.0.0/16 254.0.0.0/8", "254.0.0.0-end"),
    ])
    func rangesAreMergedIntoIntervals(ranges: String, expected: String) {
        let intervals = Ruleset.NamedSet.intervals(of: ranges.split(separator: " ").compactMap { CIDR(String($0)) })
        #expect(intervals.map { "\($0.start)-\($0.end?.description ?? "end")" }.joined(separator: " ") == expected)
    }

    @Test func aLargeSetIsSentInAttributesThatFit() {
        let ranges = (0..<5_000).compactMap { CIDR("fd00:\(String(2 * $0, radix: 16))::/32") }
        let messages = InterceptRules(InterceptSettings(), hasIPv6: true).pods(in: ranges, kubelets: []).setMessages
        let lists = messages.flatMap(\.attributes).filter { $0.bytes.count > 10_000 }
        #expect(lists.map { NetlinkAttributes.records(in: $0.bytes.dropFirst(4)).count }.reduce(0, +) == 10_000)
    }
}
