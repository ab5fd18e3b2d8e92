import Settings
import Testing

@testable import Provisioning

@Suite struct FirewallTests {
    private let ufw = Ufw(owner: "gotunnel-server")
    private let rules = """
        *nat
        -A POSTROUTING -j MASQUERADE
        COMMIT
        *filter
        :ufw-before-input - [0:0]
        :ufw-not-local - [0:0]
        -A ufw-before-input -j ufw-not-local
        COMMIT

        """

    @Test func theMarkGoesAheadOfUfwsRulesAndIsRemovedWithoutATrace() throws {
        let first = try self.ufw.editing(self.rules, for: FirewallNeeds(mark: 0x20), prefix: "ufw")
        let second = try self.ufw.editing(first, for: FirewallNeeds(mark: 0x40), prefix: "ufw")
        let lines = second.split(separator: "\n").filter { $0.hasPrefix("-A ufw") }
        #expect(lines == ["-A ufw-before-input -m mark --mark 0x40 -j ACCEPT", "-A ufw-before-input -j ufw-not-local"])
        #expect(try self.ufw.editing(second, for: FirewallNeeds(), prefix: "ufw") == self.rules)
    }

    @Test func theOtherDaemonsBlockStays() throws {
        let shared = try Ufw(owner: "gotunnel-client").editing(self.rules, for: FirewallNeeds(mark: 1), prefix: "ufw")
        #expect(try self.ufw.editing(shared, for: FirewallNeeds(), prefix: "ufw") == shared)
    }

    @Test func onlyAServerForwardsIntoTheDevice() throws {
        func added(_ role: Role, prefix: String = "ufw") throws -> [Substring] {
            try self.ufw.editing(self.rules.replacing("ufw", with: prefix), for: FirewallNeeds(nodeNetwork: role), prefix: prefix)
                .split(separator: "\n")
                .filter { $0.contains("gotunnel0") }
        }
        let inbound: [Substring] = ["-A ufw-before-input -i gotunnel0 -j ACCEPT", "-A ufw-before-forward -i gotunnel0 -j ACCEPT"]
        #expect(try added(.client) == inbound && added(.server) == inbound + ["-A ufw-before-forward -o gotunnel0 -j ACCEPT"])
        #expect(try added(.server, prefix: "ufw6") == added(.server, prefix: "ufw").map { $0.replacing("ufw-", with: "ufw6-") })
        let documents = { (role: Role) in Firewalld(role).documents(for: FirewallNeeds(nodeNetwork: role)) }
        #expect(Array(documents(.client).keys) == ["/etc/firewalld/zones/gotunnel0-client.xml"])
        #expect(documents(.server).values.contains { $0.contains("<egress-zone name=\"gotunnel0-server\"/>") })
    }

    @Test func aFileWithoutUfwsChainsIsRefused() {
        let error = #expect(throws: SetupError.self) {
            try self.ufw.editing("COMMIT\n", for: FirewallNeeds(mark: 1), prefix: "ufw")
        }
        #expect(error?.description.contains("does not declare the chain ufw-before-input") == true)
    }

    @Test(
        arguments: [
            (17_000, ["ufw allow 22/tcp", "ufw allow 170"], ["allow 17000/tcp comment gotunnel-server"]),
            (17_000, ["ufw allow 17000/tcp comment 'gotunnel-server'"], []),
            (17_000, ["ufw allow from 192.0.2.0/24 to any port 17000"], []),
            (
                443, ["ufw allow 17000/tcp comment 'gotunnel-server'"],
                ["delete allow 17000/tcp", "allow 443/tcp comment gotunnel-server"]
            ),
            (nil, ["ufw allow 17000/tcp comment 'gotunnel-server'", "ufw allow 17000/tcp"], ["delete allow 17000/tcp"]),
        ] as [(Int?, [String], [String])])
    func onlyTheDaemonsOwnPortRuleChanges(port: Int?, added: [String], expected: [String]) {
        #expect(self.ufw.portCommands(for: FirewallNeeds(port: port).ports, added: added) == expected)
    }
}
