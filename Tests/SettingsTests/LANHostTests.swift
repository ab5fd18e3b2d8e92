import Settings
import Testing

@Suite struct LANHostTests {
    private func hosts(_ list: String) throws(SettingsError) -> [String]? {
        try SharedSettings(parsing: "kubernetes: {lan_hosts: \(list)}", name: "settings").lanHosts?.map(\.description)
    }

    @Test func anEntryHasAnAddressOrARange() throws {
        let list = "[{address: 10.0.0.50, ports: [2049]}, {address: 10.5.0.0/16, ports: [443, 5000-5010]}]"
        #expect(try self.hosts(list) == ["10.0.0.50 port 2049", "10.5.0.0/16 port 443,5000-5010"])
        #expect(try self.hosts("[]") == [])
    }

    @Test(arguments: [
        ("address: 10.0.0.50", "needs an address and ports"), ("ports: [80]", "needs an address and ports"),
        ("address: nas.lan, ports: [80]", "names are not resolved"), ("address: 10.0.0.0/8, ports: [80]", "/16"),
        ("address: 127.0.0.1, ports: [80]", "cannot be routed"), ("address: 169.254.0.0/16, ports: [80]", "cannot be routed"),
        ("address: 'fd00::1', ports: [80]", "cannot be routed"), ("address: 10.0.0.50, ports: [1-1024]", "port 53"),
    ])
    func aMistakeGetsOneLine(entry: String, words: String) throws {
        let error = try #require(throws: SettingsError.self) { try self.hosts("[{\(entry)}]") }
        #expect(error.lines.count == 1)
        #expect(error.lines[0].contains(words))
    }
}
