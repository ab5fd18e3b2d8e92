import Addresses
import Testing

@testable import Netlink
@testable import NodeNetwork

@Suite struct PodPortsTests {
    private static let (pod, machine): (UInt64, UInt64) = (7, 1)
    private static let node = IPAddress(ipv4: 0xC613_0001)

    private func open(_ sockets: BoundSocket...) -> [String] {
        PodPorts.select(from: sockets, at: [Self.node], pods: [Self.pod]).map(\.description)
    }

    private func socket(
        _ transport: Statement.Transport, _ port: Int, at address: IPAddress = .any, of cgroup: UInt64 = pod
    ) -> BoundSocket {
        BoundSocket(transport, address, port: port, cgroup: cgroup)
    }

    @Test func onlyAPodsPortsAreOpen() {
        let found = self.open(
            self.socket(.tcp, 9_100), self.socket(.udp, 7_946, at: Self.node), self.socket(.tcp, 22, of: Self.machine))
        #expect(found == ["7946/udp", "9100/tcp"])
    }

    @Test func aPodCannotOpenAPortOfTheMachine() {
        let ssh = self.socket(.tcp, 22, at: Self.node, of: Self.machine)
        #expect(self.open(ssh, self.socket(.tcp, 22), self.socket(.udp, 22)).isEmpty)
        #expect(self.open(self.socket(.tcp, 22, at: .loopback)).isEmpty)
    }

    @Test func aServiceOnLoopbackClosesNothing() {
        #expect(
            self.open(self.socket(.tcp, 9_100, at: .loopback, of: Self.machine), self.socket(.tcp, 9_100, at: Self.node)) == [
                "9100/tcp"
            ])
    }

    @Test func theControlPlaneAndUDPClientsStayClosed() {
        #expect(self.open(self.socket(.tcp, 2_379), self.socket(.tcp, 10_257), self.socket(.udp, 40_000)).isEmpty)
    }

    @Test func theListIsBounded() {
        #expect(
            PodPorts.select(from: (1...1_000).map { self.socket(.tcp, $0) }, at: [], pods: [Self.pod]).count == PodPorts.limit)
    }

    @Test(arguments: [
        ("kubepods-burstable-pod0b1c2d3e_4f50_6172_8394_a5b6c7d8e9f0.slice", true),
        ("pod0b1c2d3e-4f50-6172-8394-a5b6c7d8e9f0", true),
        ("kubepods-burstable-pod0b1c2d3e4f5061728394a5b6c7d8e9f0.slice", false), ("pod0b1c2d3e4f5061728394a5b6c7d8e9f0", false),
        ("kubelet.service", false),
    ])
    func aStaticPodIsNoPod(name: String, isPod: Bool) { #expect(PodCgroups.isPodsName(name) == isPod) }
}
