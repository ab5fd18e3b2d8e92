import Addresses
import Provisioning
import Settings
import Testing

@Suite struct EditedConfigurationTests {
    private func moved(_ existing: Installation, explicit: Bool = false) throws -> SetupPlan {
        var record = try #require(existing.record)
        record.addresses = ["198.51.100.1:17000"]
        return try SetupPlan.worker(existing, record: record, token: "token", explicit: explicit ? ["client.server_addrs"] : [])
    }

    private func worker(_ edit: (String) -> String) throws -> Installation {
        var existing = try joinedWorker()
        existing.configuration = existing.configuration.map(edit)
        return existing
    }

    @Test(arguments: ["\n", "\r\n"])
    func onlyTheChangedKeyIsRewritten(newline: String) throws {
        let existing = try worker { ($0 + "  links: 1  # mine\n").replacing("\n", with: newline) }
        let plan = try moved(existing)
        #expect(try existing.after(plan).configuration == existing.configuration?.replacing("203.0.113.11", with: "198.51.100.1"))
        #expect(try !plan.fileSteps().contains { $0.summary.hasPrefix("save") })
    }

    @Test func anAddedAddressStaysUnlessAnOptionReplacesIt() throws {
        let existing = try worker {
            $0.replacing(/server_addrs: .*/, with: "server_addrs:\n  - 203.0.113.11:17000\n  - lb.example.org:443")
        }
        #expect(
            try existing.after(moved(existing)).serverAddresses.map(\.description) == [
                "198.51.100.1:17000", "lb.example.org:443",
            ])
        let plan = try moved(existing, explicit: true)
        #expect(try existing.after(plan).serverAddresses.map(\.description) == ["198.51.100.1:17000"])
        #expect(try plan.fileSteps().contains { $0.summary == "save /etc/gotunnel/client.yaml" })
    }

    @Test func aFileInFlowStyleIsRewrittenAndSaved() throws {
        let existing = try worker { _ in
            #"{"client": {"name": "w1", "token_file": "/t", "links": 3, "server_addrs": ["203.0.113.11:17000"]}}"#
        }
        let plan = try moved(existing)
        let client = try #require(existing.after(plan).settings.client)
        #expect(client.links == 3 && client.servers.map(\.description) == ["198.51.100.1:17000"])
        #expect(try plan.fileSteps().contains { $0.summary == "save /etc/gotunnel/client.yaml" })
    }

    @Test func whatCannotTakeEffectIsNamed() throws {
        expectRefusal(.configuration, "not valid YAML") { try moved(worker { $0 + "  links: [\n" }) }
        var existing = try joinedWorker()
        existing.dropIns = ["client.d/a.yaml": "client: {server_addrs: [lb.example.org:443]}"]
        #expect(try moved(existing).fileSteps().contains { $0.summary == "set client.server_addrs" })
        expectRefusal(.configuration, "client.d/a.yaml sets client.server_addrs") { try moved(existing, explicit: true) }
    }

    @Test func dropInsAppendEntriesAndReplaceValues() throws {
        let main = "client: {name: w1, token_file: /t, server_addrs: [a:1, b:1], exposures: [{name: ssh, target: a:22}]}"
        func load(_ dropIn: String) throws -> ClientSettings? {
            try SettingsLoader.check(
                text: main, name: "main", dropIns: ["a": "# nothing", "b": dropIn], in: .current(environment: [:])
            ).client
        }
        let client = try #require(try load("client:\n  server_addrs: [c:1]\n  exposures: [{name: web, target: a:80}]"))
        #expect(client.servers.map(\.description) == ["c:1"] && client.exposures.map(\.name) == ["ssh", "web"])
        let error = #expect(throws: SettingsError.self) { try load("client:\n  exposures: [{name: ssh, target: a:80}]") }
        #expect(error?.description.hasPrefix("b:2: ") == true && error?.description.contains("on line 1 of main") == true)
    }

    @Test func addressesThatNamedTheOldHostFollowIt() throws {
        let earlier = ControllerAddresses.Options(advertise: ["10.0.0.1:7000"], peer: "10.9.9.9", listen: "10.0.0.1")
        let moved = try ControllerAddresses(
            ControllerAddresses.Options(advertise: ["10.0.0.2:7000"]).following(earlier), earlier: earlier)
        #expect("\(moved.peer) \(moved.listen)" == "10.9.9.9:7000 10.0.0.2:7000")
        let doubts = moved.doubts(local: [try #require(IPAddress("10.9.9.9"))]) { _ in true }
        #expect(doubts.count == 1 && doubts[0].hasPrefix("10.0.0.2 is not an address of this machine"))
    }
}
