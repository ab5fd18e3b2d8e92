import Settings
import Support
import Testing

@Suite struct ManyTokensTests {
    private static func token(_ number: Int) -> String { String(strongToken.dropLast(6)) + "\(100_000 + number)" }

    private func load(_ tokens: String, mode: UInt32 = 0o600) throws(SettingsError) -> LoadedSettings<ServerSettings> {
        var files = MemoryFiles(["c.yaml": "server: {tokens_file: /t}"], mode: 0o644)
        files.files["/t"] = FileContents(bytes: Array(tokens.utf8), mode: mode)
        return try SettingsLoader.loadServer(path: "c.yaml", in: configEnvironment(["GOTUNNEL_TOKEN": otherToken], files: files))
    }

    @Test func theListHoldsMoreThanAThousand() throws {
        let entries = (0..<1_500).map { "    - {id: w\($0), token: \(Self.token($0)), clients: [w\($0)]}\n" }.joined()
        #expect(try server("server:\n  tokens:\n\(entries)").tokens.count == 1_500)
    }

    @Test func oneFileHoldsThemAll() throws {
        let lines = (0..<2_000).map { "\(Self.token($0)) w\($0)\r\n" }.joined()
        let loaded = try load("# the fleet\n\n\(lines)\(strongToken)\tedge-*, lab-7  # two names\n\(otherToken) *")
        let tokens = loaded.settings.tokens
        #expect(tokens.count == 2_002 && loaded.notices.isEmpty)
        #expect(tokens.first?.source == .listed(Secret(Self.token(0)), place: "/t:3"))
        #expect(tokens.suffix(2).map { $0.clients.map(\.description) } == [["edge-*", "lab-7"], []])
    }

    @Test func aFileWithoutTokensAdmitsNobody() throws {
        #expect(try load("# \(strongToken) w1\n").settings.tokens.isEmpty)
    }

    @Test(arguments: [strongToken, "\(strongToken) # w1", "w1 \(strongToken)", "\(strongToken) w_1", "hunter2 w1"])
    func aWrongLineIsNamedAndNotRepeated(line: String) {
        let text = #expect(throws: SettingsError.self) { try load("\(otherToken) w0\n\(line)\n") }?.description ?? ""
        #expect(text.contains("/t:2 ") && !text.contains(strongToken.prefix(8)) && !text.contains("hunter2"), "\(text)")
    }

    @Test func othersMayNotReadIt() {
        let error = #expect(throws: SettingsError.self) { try load("\(strongToken) w1\n", mode: 0o644) }
        #expect(error?.description.contains("chmod") == true)
    }
}
