import Addresses
import Settings
import Testing

@Suite struct MetricsSettingsTests {
    private func metrics(_ value: String) throws(SettingsError) -> MetricsSettings? {
        try SharedSettings(parsing: "metrics: \(value)", name: "settings").metrics
    }

    @Test(arguments: [
        ("", "127.0.0.1:17090", ["127.0.0.1"]),
        (", allow_from: [10.0.0.0/24]", "0.0.0.0:17090", ["10.0.0.5", "::ffff:10.0.0.5"]),
        (", allow_from: [10.0.1.5, 'fd00::/64']", "[::]:17090", ["10.0.1.5", "fd00::5"]),
    ])
    func onlyTheListedSourcesAreAdmitted(keys: String, address: String, admitted: [String]) throws {
        let metrics: MetricsSettings = try #require(try self.metrics("{port: 17090\(keys)}"))
        let callers: [String] = ["127.0.0.1", "10.0.0.5", "::ffff:10.0.0.5", "10.0.1.5", "fd00::5"]
        #expect(metrics.address.description == address)
        #expect(callers.filter { IPAddress($0).map(metrics.admits) ?? false } == admitted)
    }

    @Test(arguments: [
        ("", "needs a port"), ("{allow_from: [10.0.0.5]}", "needs a port"), ("true", "expected a mapping"),
        ("{port: 80}", "from 1024 to 65535"), ("{addr: ':17090'}", "valid keys: allow_from, port"),
        ("{port: 17090, allow_from: []}", "lists no range"), ("{port: 17090, allow_from: }", "lists no range"),
        ("{port: 17090, allow_from: [prometheus]}", "expected a CIDR range"),
    ])
    func aMistakeGetsOneLine(value: String, words: String) throws {
        let error: SettingsError = try #require(throws: SettingsError.self) { try self.metrics(value) }
        #expect(error.lines.count == 1)
        #expect(error.lines[0].contains(words))
    }
}
