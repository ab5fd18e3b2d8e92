import Settings
import Testing

@Suite struct PortShareTests {
    private func shares(_ value: String) throws(SettingsError) -> [PortShare] {
        try SharedSettings(parsing: "exposures: {shared: \(value)}", name: "settings").portShares ?? []
    }

    @Test func anEntryIsAboutItsOwnPortsAndClients() throws {
        let shares: [PortShare] = try self.shares("[{ports: [80, 90-99], clients: ['web-*']}, {ports: [53], clients: [w1, w2]}]")
        #expect(shares.list("web-1", for: 95) && shares.list("w2", for: 53))
        #expect(shares.exclude("w2", from: 80) && shares.exclude("web-1", from: 53))
        #expect(!shares.list("web-1", for: 81) && !shares.exclude("w2", from: 81))
    }

    @Test(arguments: [
        ("true", "expected a list"), ("[20080]", "expected a mapping"), ("[{ports: [20080]}]", "needs ports and clients"),
        ("[{ports: [], clients: [w1]}]", "needs ports and clients"), ("[{port: 20080, clients: [w1]}]", "did you mean ports?"),
        ("[{ports: 20080, clients: [w1]}]", "write ports: [20080]"),
        ("[{ports: [20080], clients: [w_1]}]", "a name or a pattern"),
    ])
    func aMistakeGetsOneLine(value: String, words: String) throws {
        let error: SettingsError = try #require(throws: SettingsError.self) { try self.shares(value) }
        #expect(error.lines.count == 1)
        #expect(error.lines[0].contains(words))
    }
}
