import Identity
import Support
import Testing

@Suite struct ProtectedPortTests {
    private func allows(_ policy: AccessPolicy, _ port: UInt16, _ client: String = "w1") -> Bool {
        policy.mayExpose(name: "web", port: .fixed(port), client: client).isAllowed
    }

    @Test(arguments: [2379, 2380, 2381, 6443, 10_248, 10_249, 10_250, 10_256, 10_257, 10_259] as [UInt16])
    func aPortOfKubernetesHasToBeListedSingly(port: UInt16) {
        #expect(!self.allows(AccessPolicy(), port))
        #expect(!self.allows(AccessPolicy(ports: [1_024...65_535]), port))
        #expect(self.allows(AccessPolicy(ports: [port...port]), port))
    }

    @Test func oneClientsEntryOpensItForNoOther() throws {
        let policy = AccessPolicy(entries: [
            .init(clients: try NamePattern("w1"), ports: [6443...6443]),
            .init(clients: try NamePattern("*"), ports: [1...65_535]),
        ])
        #expect(self.allows(policy, 6443) && policy.mayListen(on: 6443, client: "w1").isAllowed)
        #expect(!self.allows(policy, 6443, "w2") && self.allows(policy, 6444, "w2"))
        let reason =
            "mapped port 6443 is a port of kube-apiserver: choose another, or list it individually in server.clients.\"*\".ports"
        #expect(policy.mayListen(on: 6443, client: "w2") == .refused(reason))
    }

    @Test func noneIsPicked() {
        let policy = AccessPolicy(ports: [6440...6443, 10_248...10_251, 65_535...65_535])
        #expect(policy.pickedPorts(client: "w1") == [6440...6442, 10_251...10_251, 65_535...65_535])
        // To the leader an empty list would mean any port.
        #expect(!AccessPolicy(ports: [2379...2381]).mayExpose(name: "web", port: .picked, client: "w1").isAllowed)
    }

    @Test func aMissingRangeIsNoticed() throws {
        let any = try NamePattern("*")
        #expect(AccessPolicy().hasUnboundedPorts && AccessPolicy(entries: [.init(clients: any)]).hasUnboundedPorts)
        #expect(!AccessPolicy(ports: [1...2]).hasUnboundedPorts)
        #expect(
            !AccessPolicy(entries: [.init(clients: any, ports: [1...2]), .init(clients: any, exposures: [])]).hasUnboundedPorts)
    }
}
