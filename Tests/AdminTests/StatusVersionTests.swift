import AdminClient
import AdminModel
import Testing

/// The status of a daemon of another version.
@Suite struct StatusVersionTests {
    @Test(arguments: ["server", "client"]) func oneThatIsTooOldIsNamedWhateverElseItLacks(kind: String) {
        let json = #"{"kind":"\#(kind)","name":"w1","version":"0.6.0"}"#
        let error = #expect(throws: OutdatedDaemon.self) { try AdminClient.decode(Array(json.utf8)) as DaemonStatus }
        #expect(error?.description == "w1 runs 0.6.0: install 0.8.0 there first")
    }

    @Test func aNodeNetworkThatIsNotDescribedIsNotTakenForOff() throws {
        var status = Samples.client
        let error = #expect(throws: OutdatedDaemon.self) { try DaemonStatus.client(status).nodeNetwork() }
        #expect(error?.description == "k8s-worker-01 still runs 0.8.0: run gotunnelctl upgrade there first")
        status.nodeNetwork = NodeNetworkStatus(.off)
        #expect(try AdminJSON.decode(DaemonStatus.self, from: AdminJSON.encode(status)).nodeNetwork().state == .off)
    }

    @Test func aLaterKindOfProblemIsStillRead() throws {
        let json = #"{"kind":"invented_later","subject":"s","ipv6":false,"message":"m"}"#
        #expect(try AdminJSON.decode(NodeNetworkProblem.self, from: Array(json.utf8)) == .init(.unknown, about: "s", "m"))
    }

    @Test func everyKeyOfTheNodeNetworkComesBack() throws {
        var network = NodeNetworkStatus(.waiting, reason: "no link")
        network.role = .ordinaryNode
        network.ipv6Address = "fd00::1"
        network.lanHosts = [.init(range: "10.0.0.50/32", ports: [80...81], routed: true)]
        let json = try AdminJSON.encode(network)
        #expect(
            String(decoding: json, as: UTF8.self)
                == #"{"apiservers":[],"ipv6_address":"fd00::1","lan_hosts":[{"ports":[[80,81]],"range":"10.0.0.50/32","#
                + #""routed":true}],"nodes":[],"problems":[],"ranges":[],"reason":"no link","role":"ordinary_node","#
                + #""state":"waiting"}"#)
        #expect(try AdminJSON.decode(NodeNetworkStatus.self, from: json) == network)
    }
}
