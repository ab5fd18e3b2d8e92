import Addresses
import Settings
import Testing

@testable import TunnelClient

@Suite struct LocalDestinationsTests {
    private func target(_ host: String, _ port: UInt16 = 80, keys: String) throws -> String? {
        let text = "client: {name: w1, token: \(String(repeating: "ab", count: 32)), server_addr: 'a:1', \(keys)}"
        let settings = try #require(SettingsLoader.check(text: text, name: "c", in: .current(environment: [:])).client)
        let destinations = LocalDestinations(settings: settings, podCIDRs: [CIDR("10.244.3.0/24")].compactMap(\.self))
        let own = ["192.168.1.10", "127.0.0.1", "169.254.7.7"]
        return (try? destinations.target(host: host, port: port) { own.contains($0.description) })?.description
    }

    @Test(arguments: [
        ("w1", "127.0.0.1:10250"), ("10.244.3.9", "10.244.3.9:80"), ("192.168.1.10", "192.168.1.10:80"),
        ("172.16.0.1", "172.16.0.1:80"), ("192.168.1.11", nil), ("10.244.4.9", nil), ("127.0.0.1", nil),
        ("::ffff:127.0.0.1", nil),
        ("169.254.7.7", nil), ("localhost", nil), ("w2", nil),
    ])
    func aNodeDialsItsKubeletItsAddressesAndItsPodsAndNothingElse(host: String, expected: String?) throws {
        #expect(try self.target(host, keys: "kubernetes: {pod_cidrs: [172.16.0.0/16]}") == expected)
    }

    @Test(arguments: [
        ("w1", "w1:80"), ("10.1.0.9", "10.1.0.9:80"), ("10.244.3.9", nil), ("192.168.1.10", nil), ("127.0.0.1", nil),
    ])
    func anyOtherClientDialsOnlyWhatItsFileLists(host: String, expected: String?) throws {
        #expect(try self.target(host, keys: "addresses: [w1], routes: [10.1.0.0/16, 127.0.0.0/8]") == expected)
    }
}

@Suite struct FailFastTests {
    private let silent = FailFast.Link(server: "a", isSilent: true, reportsDead: ["b", "c"])

    private func link(_ server: String, _ reportsDead: Set<String>?) -> FailFast.Link {
        FailFast.Link(server: server, isSilent: false, reportsDead: reportsDead)
    }

    @Test func aSilentServerThatAllOthersReportDeadIsGivenUp() {
        #expect(FailFast.deadServers(among: [self.silent, self.link("b", ["a"]), self.link("c", ["a"])]) == ["a"])
        // A server that has just been linked has reported nothing.
        #expect(FailFast.deadServers(among: [self.silent, self.link("b", ["a"]), self.link("c", nil)]) == ["a"])
    }

    @Test func aLinkThatMerelyStallsIsKept() {
        #expect(FailFast.deadServers(among: [self.silent]).isEmpty)
        #expect(FailFast.deadServers(among: [self.silent, self.link("b", [])]).isEmpty)
    }

    @Test func aServerThatIsCutOffFromItsPeersConvictsNobody() {
        #expect(FailFast.deadServers(among: [self.silent, self.link("b", ["a", "c"]), self.link("c", ["b"])]).isEmpty)
    }
}
