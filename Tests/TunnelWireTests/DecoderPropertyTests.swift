import NIOCore
import Support
import Testing
import TunnelWire

/// The decoder's two guarantees: its output depends neither on how bytes are split into reads nor on where a link is cut, as long
/// as the next link resumes from the received count.
@Suite struct DecoderPropertyTests {
    /// A conversation with every kind of frame, split into two reads at many offsets, and then into one-byte reads.
    @Test func anySplitGivesTheSameFrames() {
        var random = SeededGenerator(seed: 1)
        let wire = Traffic(frames: 20, using: &random).link(after: 0, using: &random).bytes
        for cut in stride(from: 0, through: wire.count, by: 1 + wire.count / 150) {
            let steps = [FrameDecoderCheck.Step(length: cut, breaksLink: false)]
            #expect(FrameDecoderCheck.compare(wire: wire, steps: steps) == nil, "cut at \(cut)")
        }
        let single = FrameDecoderCheck.Step(length: 1, breaksLink: false)
        #expect(FrameDecoderCheck.compare(wire: Array(wire.prefix(500)), steps: Array(repeating: single, count: 500)) == nil)
    }

    /// The reference decoder has its own table of types. This finds a type that only one of the two knows without relying on
    /// fuzzing.
    @Test(arguments: [false, true], [StreamID(0), 1])
    func bothDecodersJudgeEveryTypeAlike(isHandshake: Bool, stream: StreamID) {
        for code in UInt8.min...UInt8.max {
            let limit = FrameType(rawValue: code)?.payloadLimit ?? Limits.framePayload
            for length in [0, limit, limit + 1] {
                let wire = ByteBuffer(integer: FrameHeader(stream: stream, code: code, length: length).packed).bytes
                let broken = FrameDecoderCheck.compare(wire: wire, steps: [], isHandshake: isHandshake)
                #expect(broken == nil, "type \(code), \(length) bytes")
            }
        }
    }

    @Test(arguments: UInt64(1)...100)
    func manySplitsGiveTheSameFrames(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let wire = Traffic(frames: 12, using: &random).link(after: 0, using: &random).bytes
        let longest = [3, 9, 40, 700].randomElement(using: &random) ?? 9
        var steps: [FrameDecoderCheck.Step] = []
        for _ in 0..<(2 * wire.count / longest) {
            steps.append(.init(length: Int.random(in: 0...longest, using: &random), breaksLink: false))
        }
        #expect(FrameDecoderCheck.compare(wire: wire, steps: steps) == nil)
    }

    /// Links break at random bytes until everything has arrived: about ten thousand cuts over all seeds. Every sequenced frame is
    /// decoded once and in order, as is every unsequenced frame that arrived whole.
    @Test(arguments: UInt64(1)...400)
    func cutLinksLoseNothing(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let traffic = Traffic(frames: Int.random(in: 1...25, using: &random), using: &random)
        let total = UInt64(traffic.stream.count)
        var decoder = FrameDecoder()
        var collector = Collector()
        var expectedUnsequenced: [[UInt8]] = []
        var links = 0
        while decoder.received < total {
            try #require(links < 2_000, "the count does not come to its end")
            let before = decoder.received
            let link = traffic.link(after: Int(before), using: &random)
            // Mostly short links. They live longer the more of them break, so that the test terminates.
            let cut = Int.random(in: 0...min(link.bytes.count, 60 + links * 40), using: &random)
            expectedUnsequenced += link.unsequencedFrames(within: cut)
            var rest = link.bytes.prefix(cut)
            while !rest.isEmpty {
                let piece = rest.prefix(Int.random(in: 1...200, using: &random))
                rest = rest.dropFirst(piece.count)
                for frame in try decoder.take(piece) { collector.take(frame) }
                #expect(decoder.heldBytes <= Limits.framePayload)
            }
            #expect(decoder.received >= before && decoder.received - before <= UInt64(cut))
            decoder.linkLost()
            links += 1
        }
        var reference = ReferenceDecoder()
        reference.take(traffic.stream)
        #expect(decoder.received == total)
        #expect(collector.sequenced == reference.items)
        #expect(collector.unsequenced == expectedUnsequenced)
        #expect(decoder.heldBytes == 0)
    }

    /// Cuts a conversation at every byte in turn, and resumes it.
    @Test func aCutAtEveryByte() throws {
        var random = SeededGenerator(seed: 7)
        let traffic = Traffic(frames: 14, using: &random)
        var reference = ReferenceDecoder()
        reference.take(traffic.stream)
        let first = traffic.link(after: 0, using: &random)
        for cut in 0...first.bytes.count {
            var decoder = FrameDecoder()
            var collector = Collector()
            for frame in try decoder.take(first.bytes.prefix(cut)) { collector.take(frame) }
            decoder.linkLost()
            let second = traffic.link(after: Int(decoder.received), using: &random)
            for frame in try decoder.take(second.bytes) { collector.take(frame) }
            #expect(collector.sequenced == reference.items, "cut at \(cut)")
            #expect(decoder.received == UInt64(traffic.stream.count), "cut at \(cut)")
        }
    }
}
