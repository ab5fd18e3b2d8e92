import Testing

@testable import TunnelServer

@Suite struct SettingsChangeTextTests {
    @Test func aLongDifferenceFitsItsLogFieldAndCountsTheRest() {
        let change: String = SettingsAdmin.change(from: "", to: "kubernetes: {allow_ports: \(Array(1_000..<1_200))}")
        let shown: Int = change.count { $0 == "+" }
        #expect(change.utf8.count <= 1_000 && shown > 10 && change.hasSuffix("; and \(200 - shown) more"))
    }
}
