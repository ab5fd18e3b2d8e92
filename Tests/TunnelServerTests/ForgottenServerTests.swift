import ClusterAPI
import ClusterCore
import Support
import Testing
import TunnelWire

@testable import ClusterRuntime
@testable import TunnelServer

/// A permanently removed server leaves no state behind.
@Suite struct ForgottenServerTests {
    private var dials = ControlDials()
    private var rng = SystemRandomNumberGenerator()
    private let start = Instant(nanoseconds: 1_000_000_000)
    private let address = PeerAddress(host: "10.0.0.2", port: 17_000)

    @Test func clientsAreToldOfItNoMore() {
        let directory = ClusterDirectory(name: "a") { _ in }
        let member = MemberView(
            name: "b", state: .dead, incarnation: Incarnation(generation: 1), addresses: [self.address], id: nil)
        directory.apply(.memberChanged(member))
        #expect(directory.otherServers.map(\.member.name) == ["b"])
        directory.apply(.memberForgotten("b"))
        #expect(directory.otherServers.isEmpty)
    }

    @Test func itsAdvertisedAddressOutlivesItsRecordUntilThen() {
        let directory = ClusterDirectory(name: "a") { _ in }
        let record = ServerRecord(clientAddresses: [self.address], isDraining: false, software: "")
        directory.apply(.entryChanged(owner: "b", RegistryKey(.server, "b"), .server(record)))
        directory.apply(.entryChanged(owner: "b", RegistryKey(.server, "b"), nil))
        #expect(directory.advertised == ["b": [self.address]])
        directory.apply(.memberForgotten("b"))
        #expect(directory.advertised.isEmpty)
    }

    /// Also during a dial, which takes long if the address does not answer.
    @Test mutating func itIsDialledNoMore() {
        self.dials.learn("b", [self.address], now: self.start)
        #expect(self.dials.due(now: self.start) == [self.address])
        self.dials.forget("b", now: self.start)
        self.dials.failed(self.address, now: self.start, rng: &self.rng)
        #expect(self.dials.deadline == nil)
    }

    @Test mutating func whoIsConfiguredIsDialledForEver() {
        self.dials.configure([self.address], now: self.start)
        self.dials.learn("b", [self.address], now: self.start)
        #expect(self.dials.due(now: self.start) == [self.address])
        self.dials.failed(self.address, now: self.start, rng: &self.rng)
        self.dials.forget("b", now: self.start)
        #expect(self.dials.deadline != nil)
    }

    @Test mutating func anAddressOfAPeerThatIsLinkedAtAnotherIsNotUnanswered() {
        self.dials.configure([self.address], now: self.start)
        self.dials.failed(self.address, now: self.start, rng: &self.rng)
        #expect(self.dials.unanswered.map(\.address) == [self.address])
        self.dials.superfluous(self.address, peer: nil, now: self.start)
        #expect(self.dials.unanswered.isEmpty)
    }
}
