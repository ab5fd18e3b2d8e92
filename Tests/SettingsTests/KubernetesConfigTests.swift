import Addresses
import Settings
import Testing

@Suite struct KubernetesConfigTests {
    private let serverHead = "server:\n  token: \(strongToken)\n"
    private let clientHead = "client:\n  token: \(strongToken)\n  server_addr: a:1\n"

    @Test func aKubeconfigImpliesTheApiserverServiceUnlessOneIsWritten() throws {
        let implied = try server(serverHead + "  kubernetes: {kubeconfig: /k}\n").services
        #expect(implied.map(\.name) == ["apiserver"])
        #expect(implied.first?.targets.map(\.description) == ["127.0.0.1:6443"])
        #expect(implied.first?.health.kind == .https && implied.first?.health.path == "/readyz")
        let written = try server(serverHead + "  kubernetes: {kubeconfig: /k}\n  services: {apiserver: {targets: [a:8443]}}\n")
        #expect(written.services.flatMap(\.targets).map(\.description) == ["a:8443"])
    }

    @Test func aNodeLinksToThreeServersUnlessLinksIsWritten() throws {
        #expect(try client(clientHead).links == 2)
        #expect(try client(clientHead + "  kubernetes: {}\n").links == 3)
        #expect(try client(clientHead + "  kubernetes: {}\n  links: 1\n").links == 1)
    }

    @Test func theMarkIsHexadecimalOrDecimalAndNeverZero() throws {
        #expect(try client(clientHead + "  kubernetes: {mark: 0x20}\n").kubernetes?.mark == 32)
        #expect(try client(clientHead + "  kubernetes: {mark: 20}\n").kubernetes?.mark == 20)
        #expect(problems(clientHead + "  kubernetes: {mark: 0}\n").count == 1)
    }

    @Test func anInterfaceHasOneRole() throws {
        let stated = try client(clientHead + "  kubernetes: {interfaces: {lan: [eth1, wg*], outside: [docker0]}}\n")
        let roles = stated.kubernetes?.nodeNetwork.interfaceRoles.map { "\($0) \($1)" }.sorted()
        #expect(roles == ["docker0 outside", "eth1 lan", "wg* lan"])
        let twice = problems(clientHead + "  kubernetes: {interfaces: {lan: [eth1], pods: [eth1]}}\n")
        #expect(twice.map { $0.contains("give it one role") } == [true])
    }

    @Test(arguments: ["lan: ['*']", "lan: [e*h]", "lan: [192.168.7.0/24]", "lan: [192.168.7.1]", "lan: eth1", "eth1: lan"])
    func aMistakenInterfaceIsOneProblem(text: String) {
        #expect(problems(clientHead + "  kubernetes: {interfaces: {\(text)}}\n").count == 1)
    }

    @Test func anEgressAddressNeedsMutualTLSAndANamedClient() {
        let tls = "tls: {certificate: /c, key: /k, client_ca: /ca}"
        #expect(problems(serverHead + "  egress: {addr: \":1\", \(tls), client_names: [apiserver]}\n").isEmpty)
        #expect(problems(serverHead + "  egress: {addr: \":1\", \(tls)}\n").map { $0.contains("client_names") } == [true])
        let withoutCA = "  egress: {addr: \":1\", tls: {certificate: /c, key: /k}, client_names: [a]}\n"
        #expect(problems(serverHead + withoutCA).map { $0.contains("mutual TLS") } == [true])
    }

    @Test(arguments: [
        "127.0.0.1", "127.9.9.9", "0.0.0.0", "0.1.2.3", "169.254.7.7", "224.0.0.1", "255.255.255.255", "::", "::1", "fe80::1",
        "febf::1", "ff02::1", "::ffff:127.0.0.1", "::ffff:169.254.7.7",
    ])
    func specialAddressesAreNotRoutable(text: String) { #expect(IPAddress(text)?.isRoutable == false) }

    @Test(arguments: ["10.0.0.1", "169.253.0.1", "240.0.0.1", "fd00::1", "fec0::1", "::ffff:10.0.0.1"])
    func ordinaryAddressesAreRoutable(text: String) { #expect(IPAddress(text)?.isRoutable == true) }
}
