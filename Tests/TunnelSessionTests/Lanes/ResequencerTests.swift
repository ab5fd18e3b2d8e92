import NIOCore
import Support
import Testing
import TunnelWire

@testable import TunnelSession

@Suite struct ResequencerTests {
    private enum Frame {
        case packet(Packet)
        case move(FlowMove)
    }

    private var resequencer = Resequencer()
    private var ready: [Packet] = []

    /// The destination would change the flow, so the number is in the data.
    private static func numbered(_ number: Int, port: UInt16 = 1, length: Int = 40) throws -> Packet {
        var payload = Packet.udp(length: length, port: port).payload
        payload.setInteger(UInt32(number), at: 40)
        return try #require(Packet(payload))
    }

    private var numbers: [Int] { self.ready.map { Int($0.payload.getInteger(at: 40, as: UInt32.self) ?? .max) } }

    private mutating func receive(_ frame: Frame, on carrier: PacketCarrier, now: Instant = .start) {
        switch frame {
        case .packet(let packet): self.resequencer.receive(packet, on: carrier, into: &self.ready)
        case .move(let move): self.resequencer.receive(move, on: carrier, now: now, into: &self.ready)
        }
    }

    private mutating func beginOnTheLane() throws {
        self.receive(.move(FlowMove(.begin, flow: try Self.numbered(0).flow, serial: 1)), on: .lane)
    }

    @Test mutating func onlyTheMovingFlowWaitsForTheOldConnection() throws {
        try self.beginOnTheLane()
        self.receive(.packet(try Self.numbered(2)), on: .lane)
        self.receive(.packet(try Self.numbered(7, port: 2)), on: .lane)
        self.receive(.packet(try Self.numbered(1)), on: .main)
        #expect(self.numbers == [7, 1])
        self.receive(.move(FlowMove(.end, flow: try Self.numbered(0).flow, serial: 1)), on: .main)
        #expect(self.numbers == [7, 1, 2])
        #expect(self.resequencer.isEmpty)
        #expect(self.resequencer.footprint == 0)
    }

    @Test mutating func anEndThatNeverComesDelaysButLosesNothing() throws {
        try self.beginOnTheLane()
        self.receive(.packet(try Self.numbered(2)), on: .lane)
        self.resequencer.expire(now: .start + (Resequencer.timeout - .milliseconds(1)), into: &self.ready)
        #expect(self.numbers.isEmpty)
        self.resequencer.expire(now: .start + Resequencer.timeout, into: &self.ready)
        #expect(self.numbers == [2])
        #expect(self.resequencer.footprint == 0)
    }

    @Test mutating func aPeerCannotMakeItHoldMoreThanItsLimit() throws {
        try self.beginOnTheLane()
        var most = 0
        for number in 0..<100 {
            self.receive(.packet(try Self.numbered(number, length: 60_000)), on: .lane)
            most = max(most, self.resequencer.footprint)
        }
        #expect(self.numbers == Array(0..<100))
        for serial in 0..<20_000 {
            self.receive(.move(FlowMove(.end, flow: UInt32(serial), serial: UInt64(serial))), on: .main)
            most = max(most, self.resequencer.footprint)
        }
        #expect((Resequencer.limit - 100_000...Resequencer.limit).contains(most))
    }

    /// Flows change their pace at random, and either connection stalls while several of their moves are on the way.
    @Test(arguments: 0..<20) mutating func noFlowIsReorderedWhateverTheConnectionsDelay(seed: UInt64) throws {
        var rng = SeededGenerator(seed: seed)
        var (now, serial) = (Instant.start, UInt64(0))
        var selector = LaneSelector(bandwidth: 0, now: now)
        var wires: [[(sent: Instant, frame: Frame)]] = [[], []]
        var flows: [Int: UInt32] = [:]
        for number in 0..<1_500 {
            now = now + .milliseconds(Int.random(in: 0...200, using: &rng))
            let length = Int.random(in: 0..<10, using: &rng) == 0 ? 30_000 : 100
            let packet = try Self.numbered(number, port: .random(in: 1...4, using: &rng), length: length)
            flows[number] = packet.flow
            let choice = selector.choose(for: packet, isLaneUsable: Int.random(in: 0..<20, using: &rng) > 0, now: now)
            if choice.isMove {
                serial += 1
                wires[1 - choice.carrier.rawValue].append((now, .move(FlowMove(.end, flow: packet.flow, serial: serial))))
                wires[choice.carrier.rawValue].append((now, .move(FlowMove(.begin, flow: packet.flow, serial: serial))))
            }
            wires[choice.carrier.rawValue].append((now, .packet(packet)))
            for carrier in PacketCarrier.allCases where number == 1_499 || Int.random(in: 0..<15, using: &rng) == 0 {
                for (_, frame) in exchange(&wires[carrier.rawValue], with: []) { self.receive(frame, on: carrier, now: now) }
            }
            selector.settle(main: wires[0].first?.sent ?? now, lane: wires[1].first?.sent ?? now)
        }
        #expect(serial > 100)
        #expect(self.ready.count == 1_500)
        #expect(self.resequencer.isEmpty)
        for numbers in Dictionary(grouping: self.numbers, by: { flows[$0] }).values { #expect(numbers == numbers.sorted()) }
    }
}
