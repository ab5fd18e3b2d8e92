import Addresses
import Netlink
import Testing

@testable import PacketTrace

@Suite struct JourneyTests {
    private var journey = Journey(table: "own")
    private let other = TraceEvent.Chain(.inet, table: "other", name: "input")

    /// The events of one checkpoint, as the kernel sends them.
    private mutating func pass(_ checkpoints: Checkpoint..., id: UInt32 = 1, as label: String = "request") {
        var packet = TraceEvent.Packet(from: IPAddress(ipv4: 1), to: IPAddress(ipv4: 2), transport: 6)
        packet.length = 60
        for checkpoint in checkpoints {
            let (probe, base) = (
                TraceEvent.Chain(.inet, table: "own", name: "probe"), TraceEvent.Chain(.inet, table: "own", name: checkpoint.name)
            )
            if checkpoint.isStart { self.journey.add(TraceEvent(id: id, chain: probe, ruleHandle: 5, verdict: .goto(label))) }
            self.journey.add(TraceEvent(id: id, chain: base, verdict: .accept, packet: packet))
        }
    }

    private var fate: Journey.Fate? { self.journey.end(of: .request)?.fate }

    @Test mutating func theLastCheckpointTellsTheFate() {
        #expect(self.fate == nil)
        self.pass(.start(.prerouting))
        #expect(self.fate == .vanished(in: .prerouting))
        self.pass(.end(.prerouting))
        #expect(self.fate == .unrouted)
        self.pass(.start(.input), .before(.filter, .input), .after(.filter, .input), .end(.input))
        #expect(self.fate == .passed)
        #expect(self.journey.end(of: .reply) == nil)
    }

    @Test mutating func aDropCountsAlthoughALaterPacketPasses() {
        self.pass(.start(.input), .before(.filter, .input))
        self.journey.add(TraceEvent(id: 1, chain: self.other, ruleHandle: 9, verdict: .drop))
        self.pass(.start(.input), .end(.input))
        #expect(self.fate == .dropped(by: .init(chain: self.other, handle: 9)))
    }

    @Test mutating func anotherProgramsTracedPacketIsNotTheProbe() {
        self.pass(.start(.input), .end(.input))
        self.journey.add(
            TraceEvent(id: 2, chain: .init(.inet, table: "own", name: Checkpoint.start(.input).name), verdict: .accept))
        self.journey.add(TraceEvent(id: 2, chain: self.other, ruleHandle: 9, verdict: .drop))
        #expect(self.fate == .passed)
    }

    /// IPVS takes a packet in one hook, and sends it again through another.
    @Test mutating func aPacketThatReappearsWasNotStopped() {
        self.pass(.start(.input))
        self.journey.add(TraceEvent(id: 1, chain: self.other, ruleHandle: 9, verdict: .taken))
        #expect(self.fate == .taken(by: .init(chain: self.other, handle: 9)))
        self.pass(.start(.output), .end(.output), .start(.postrouting), .end(.postrouting), id: 2, as: "requestInOverlay")
        #expect(self.fate == .passed)
    }

    @Test mutating func packetsThatStayInALegacyTableAreCountedAlsoUnderOneID() {
        for id: UInt32 in [1, 1, 2] { self.pass(.start(.input), .before(.filter, .input), id: id) }
        #expect(self.fate == .lost(in: .filter, .input, packets: 3, bytes: 180))
    }

    /// Each rule is given by the packets and bytes that it has counted meanwhile. The third bans another host.
    @Test(
        arguments: [
            ([[0, 0], [2, 120]], [1]), ([[1, 60], [9, 540]], [1]), ([[0, 0], [9, 540], [2, 120]], [1]),
            ([[2, 120], [9, 540]], [0, 1]),
            ([[0, 0], [1, 60]], []),
        ] as [([[UInt64]], [Int])])
    func aLegacyRuleIsSingledOutOnlyIfNoOtherCanHaveDroppedIt(rises: [[UInt64]], suspects: [Int]) {
        func drops(_ factor: UInt64) -> [LegacyTable.Drop] {
            rises.enumerated().map { index, rise in
                var drop = LegacyTable.Drop(
                    chain: "INPUT", position: index, hooks: [.input], summary: "", packets: 7 + factor * rise[0],
                    bytes: factor * rise[1])
                if index == 2 { drop.selector.source = CIDR(IPAddress(ipv4: 66)) }
                return drop
            }
        }
        let packet = TraceEvent.Packet(from: IPAddress(ipv4: 1), to: IPAddress(ipv4: 2), transport: 6)
        #expect(
            LegacySuspects.among(drops(0), drops(1), in: .input, losing: packet, packets: 2, bytes: 120).map(\.position)
                == suspects)
        #expect(LegacySuspects.among(drops(0), drops(1), in: .forward, losing: packet, packets: 2, bytes: 120).isEmpty)
    }
}
