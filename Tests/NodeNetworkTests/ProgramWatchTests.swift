import Addresses
import Support
import Testing
import TunnelWire

@testable import Netlink
@testable import NodeNetwork

@Suite struct ProgramWatchTests {
    private static let (pod, machine): (UInt64, UInt64) = (7, 1)
    private var watch = ProgramWatch(stored: nil, now: Instant(nanoseconds: 0))

    @discardableResult
    private mutating func look(
        at second: Int, own: [Int] = [], pods: [Int] = [], _ transport: Statement.Transport = .tcp, listsUDP: Bool = true
    ) -> [ClosedRange<UInt16>] {
        let sockets =
            own.map { BoundSocket(transport, .any, port: $0, cgroup: Self.machine) }
            + pods.map { BoundSocket(transport, .any, port: $0, cgroup: Self.pod) }
        self.watch.update(sockets, pods: [Self.pod], listsUDP: listsUDP, now: Instant(nanoseconds: 0) + .seconds(second))
        return transport == .tcp ? self.watch.ports.tcp : self.watch.ports.udp
    }

    @Test mutating func aPodsPortIsNeverAProgramsAndNeighbouringPortsMerge() {
        #expect(self.look(at: 0, own: [22, 81, 80, 65_535], pods: [9_100]) == [22...22, 80...81, 65_535...65_535])
    }

    @Test mutating func aProgramThatRestartsKeepsItsPortUnlessAPodTakesIt() {
        self.look(at: 0, own: [22, 80])
        #expect(self.look(at: 29, pods: [80]) == [22...22])
        #expect(self.look(at: 30) == [])
    }

    @Test mutating func theSocketOfAPodThatIsBeingDeletedDoesNotCount() {
        self.look(at: 0, pods: [5_432, 6_379])
        #expect(self.look(at: 1, own: [5_432, 6_379]) == [])
        #expect(self.look(at: 3, own: [5_432]) == [])
        #expect(self.look(at: 6, own: [5_432]) == [5_432...5_432])
    }

    @Test mutating func aHighUDPPortCountsIfItWasThereAtFirstOrStays() {
        #expect(self.look(at: 0, own: [51_820], .udp) == [51_820...51_820])
        #expect(self.look(at: 1, own: [40_000, 41_641, 51_820], .udp) == [51_820...51_820])
        #expect(self.look(at: 6, own: [41_641, 51_820], .udp) == [41_641...41_641, 51_820...51_820])
    }

    @Test mutating func tooManyPortsLoseTheirGapsAndNoPort() {
        let ranges = self.look(at: 0, own: Array(stride(from: 10_000, to: 10_200, by: 2)) + [51_820], .udp)
        #expect(ranges.count == 32 && ranges.last == 51_820...51_820 && ranges.contains { $0.contains(10_198) })
    }

    @Test mutating func afterABootThePortsWaitForTheirPrograms() {
        self.watch = ProgramWatch(stored: ProgramPorts(tcp: [22...22]), now: Instant(nanoseconds: 0))
        #expect(self.look(at: 1) == [22...22])
    }

    @Test mutating func aKernelThatListsNoUDPSocketsCutsNoVPNOff() {
        #expect(self.look(at: 0, .udp, listsUDP: false) == [1...65_535])
    }
}
