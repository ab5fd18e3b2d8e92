import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct LaneSelectorTests {
    private var selector = LaneSelector(bandwidth: 0, now: .start)
    private var now = Instant.start

    /// The choices for a flow that sends at this pace.
    private mutating func send(
        _ packet: Packet, count: Int = 1, every pause: Duration = .zero, isLaneUsable: Bool = true
    )
        -> [LaneSelector.Choice]
    {
        (0..<count).map { _ in
            self.now = self.now + pause
            return self.selector.choose(for: packet, isLaneUsable: isLaneUsable, now: self.now)
        }
    }

    private mutating func settle() {
        self.now = self.now + .seconds(1)
        self.selector.settle(main: self.now, lane: self.now)
    }

    private static func tcp(data: Int, flags: UInt8 = 0x10) throws -> Packet {
        var payload = ByteBuffer(bytes: [1, 0, 0, 0, 0, 0, 20, 0, 16, 0])
        let words: [UInt32] = [0x4500_0028 + UInt32(data), 0, 0x4006_0000, 1, 2, 0x0001_0002, 0, 0]
        for word in words + [0x5000_0000 | UInt32(flags) << 16, 0] { payload.writeInteger(word) }
        payload.writeRepeatingByte(0, count: data)
        return try #require(Packet(payload))
    }

    @Test mutating func aCallThatIsOlderThanTheLaneMovesOnceAndStays() {
        let choices = self.send(.udp(length: 250), count: 1_000, every: .milliseconds(10))
        #expect(choices.allSatisfy { $0.carrier == .lane })
        #expect(choices.indices.filter { choices[$0].isMove } == [0])
    }

    @Test mutating func aNewFlowWaitsForNothingOnceTheMainLinkHasSettled() {
        self.settle()
        #expect(self.send(.udp(length: 100)) == [.init(carrier: .lane, isMove: false)])
        #expect(self.send(.udp(length: 60_000, port: 2)) == [.init(carrier: .main, isMove: false)])
    }

    @Test mutating func aDownloadLeavesAfterItsInitialWindowAndReturnsWhenItIsCalm() {
        self.settle()
        let busy = self.send(.udp(length: 1_450), count: 1_000, every: .microseconds(100))
        #expect(busy.count { $0.carrier == .lane } == 11)
        #expect(busy.indices.filter { busy[$0].isMove } == [11])
        let calm = self.send(.udp(length: 100), count: 30, every: .milliseconds(100))
        #expect(calm.firstIndex { $0.carrier == .lane } == 17)
        #expect(calm.count(where: \.isMove) == 1)
    }

    @Test mutating func theAcknowledgementsOfADownloadAreBulk() throws {
        #expect(self.send(try Self.tcp(data: 10), count: 500, every: .milliseconds(5)).last?.carrier == .lane)
        #expect(self.send(try Self.tcp(data: 0, flags: 0x02), count: 500, every: .milliseconds(5)).last?.carrier == .lane)
        #expect(self.send(try Self.tcp(data: 0), count: 500, every: .milliseconds(5)).last?.carrier == .main)
    }

    @Test mutating func flowsLeaveALaneThatDoesNotAnswer() {
        _ = self.send(.udp(length: 100))
        #expect(self.send(.udp(length: 100), isLaneUsable: false) == [.init(carrier: .main, isMove: true)])
        #expect(self.send(.udp(length: 100)) == [.init(carrier: .lane, isMove: true)])
    }

    @Test(arguments: [(0, LaneSelector.totalRate), (200_000, 100_000)])
    mutating func manySmallFlowsTogetherAreCapped(bandwidth: Int, cap: Int) {
        self.selector = LaneSelector(bandwidth: bandwidth, now: self.now)
        var bytes = 0
        for index in 0..<20_000 {
            let packet = Packet.udp(length: 900, port: UInt16(index % 1_000))
            if self.send(packet, every: .microseconds(500))[0].carrier == .lane { bytes += packet.frameLength }
        }
        #expect((10 * cap...10 * cap + 70_000).contains(bytes))
    }

    @Test mutating func aFlowThatFindsTheTableFullIsNotOvertakenLater() {
        self.settle()
        for port in 0..<LaneSelector.flowLimit { _ = self.send(.udp(length: 30, port: UInt16(port))) }
        let full = self.now + .milliseconds(1)
        #expect(self.send(.udp(length: 30, port: 9_999), every: .milliseconds(2)) == [.init(carrier: .main, isMove: false)])
        self.selector.settle(main: full, lane: full)
        #expect(self.send(.udp(length: 30, port: 9_999), every: .seconds(1)) == [.init(carrier: .lane, isMove: true)])
    }
}
