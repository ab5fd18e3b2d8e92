import Support
import Testing

@testable import Settings

@Suite struct ConfigOutlineTests {
    private func outline(_ text: String) throws -> ConfigOutline { try #require(ConfigOutline(text)) }

    @Test func listedKeysAreShownAndOthersAreNot() throws {
        let text: String = """
            client:  # hunter2
              name: w1
              token: hunter2
              hunter2: hunter2
              admin: hunter2
              server_addrs: ["c1:17000", "wss://front/hunter2", "wss://me:hunter2@front", "gt1_hunter2"]
              websocket_headers: {hunter2: hunter2}
              exposures: [{name: ssh, target: 22, secret: hunter2}]
              interface: "hunter2!"
            """
        let expected: [String] = [
            "client.name: w1", "client.token: <withheld>", "client.<unknown key>: <withheld>", "client.admin: <withheld>",
            "client.server_addrs[]: c1:17000", "client.server_addrs[]: wss://front/<withheld>",
            "client.server_addrs[]: <withheld>", "client.server_addrs[]: <withheld>", "client.websocket_headers: <withheld>",
            "client.exposures[]: {name: ssh, target: 22, <unknown key>: <withheld>}", "client.interface: <withheld>",
        ]
        #expect(try self.outline(text).lines == expected)
        #expect(ConfigOutline("token: [hunter2") == nil)
    }

    /// A new key has to be listed as one or the other, or bug reports lack it.
    @Test func everyKeyIsEitherShownOrNamed() throws {
        let paths: [String] =
            ServerSettings.keys.flatMap { [$0.path] + $0.alternatives }
            + ClientSettings.keys.flatMap { [$0.path] + $0.alternatives }
        #expect(paths.filter { ShareableKeys.treatment(of: $0.split(separator: ".").map(String.init)) == .unknown } == [])
        for kind in ConfigExamples.Kind.allCases {
            #expect(try self.outline(ConfigExamples.text(for: kind)).lines.filter { $0.contains("<unknown key>") } == [])
        }
    }

    @Test func aDifferenceHasOnlyWhatWentAndCame() throws {
        let old = try self.outline("kubernetes: {allow_ports: [1, 2]}\nservices: {a: {health: {path: /one}}}")
        let new = try self.outline("# new\nservices: {a: {health: {path: /two}}}\nkubernetes:\n  allow_ports: [3, 2]")
        let expected: [String] = [
            "- kubernetes.allow_ports[]: 1", "- services.a.health.path: <withheld>", "+ services.a.health.path: <withheld>",
            "+ kubernetes.allow_ports[]: 3",
        ]
        #expect(new.difference(from: old) == expected)
        #expect(try self.outline("{}").difference(from: try self.outline("# nothing")) == [])
        #expect(try self.outline("clients: {}").difference(from: try self.outline("")) == ["+ clients: {}"])
    }
}
