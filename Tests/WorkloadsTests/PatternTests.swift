import NIOCore
import Support
import Testing

@testable import Workloads

@Suite("The pattern and its checker")
struct PatternTests {
    enum Tampering: CaseIterable {
        case lost, duplicated, swapped, flipped, truncated, foreign
    }

    private static let pattern = Pattern(stream: 7, direction: .down)

    @Test("intact data is accepted in pieces of any size")
    func intact() {
        var random = SeededGenerator(seed: 1)
        for _ in 0..<200 {
            let size = Int.random(in: 0...300, using: &random) * 8
            let checker = self.check(self.bytes(size), pieces: 1...40, using: &random)
            #expect(checker.hasEnded && checker.mismatch == nil && checker.offset == size)
        }
    }

    @Test("any damage is detected at its exact offset", arguments: Tampering.allCases)
    func detection(_ tampering: Tampering) {
        var random = SeededGenerator(seed: 2)
        var count = 0
        for _ in 0..<500 {
            let sent = self.bytes(Int.random(in: 8...300, using: &random) * 8)
            let received = self.apply(tampering, to: sent, using: &random)
            // Swapping two equal bytes changes nothing.
            guard received != sent else { continue }
            count += 1
            var checker = self.check(received, pieces: 1...40, using: &random)
            checker.expectEnd()
            #expect(checker.hasFailed, "\(tampering) in \(sent.count) bytes")
            let first = zip(sent, received).prefix { $0 == $1 }.count
            if first < sent.count - Pattern.trailerSize { #expect(checker.offset == first) }
        }
        #expect(count > 400)
    }

    @Test("lost and duplicated bytes are counted", arguments: [1, 3, 8, 24, 1_000, 16_384])
    func counted(_ count: Int) {
        let sent = self.bytes(40_000)
        for offset in [0, 5, 4_001] {
            #expect(self.damage(sent[..<offset] + sent[(offset + count)...]) == .lost(UInt64(count)), "at \(offset)")
            #expect(self.damage(sent[..<(offset + count)] + sent[offset...]) == .duplicated(UInt64(count)), "at \(offset)")
        }
    }

    @Test("swapped blocks are distinguished from lost ones", arguments: [16, 1_024, 16_000])
    func reordered(_ size: Int) {
        let sent = self.bytes(40_000)
        let (start, middle, end) = (64, 64 + size, 64 + 2 * size)
        #expect(self.damage([sent[..<start], sent[middle..<end], sent[start..<middle], sent[end...]].joined()) == .reordered)
    }

    @Test("bytes changed in place are distinguished from moved ones", arguments: [1, 8, 1_000])
    func changed(_ count: Int) {
        var bytes = self.bytes(8_000)
        for index in 333..<333 + count { bytes[index] ^= 0x11 }
        #expect(self.damage(bytes) == .changed)
    }

    @Test("another stream's bytes, too few bytes and bytes after the trailer have no diagnosis")
    func unknown() {
        let start = self.bytes(80).prefix(80)
        #expect(self.damage(start + self.bytes(8_000, of: Pattern(stream: 8, direction: .down))) == .unknown)
        #expect(self.damage(start + [0xFF, 0xFF]) == .unknown)
        #expect(self.damage(self.bytes(16) + [1]) == .unknown)
    }

    @Test("a missing tail is lost, whether or not the trailer arrives")
    func missingTail() {
        let sent = self.bytes(160)
        #expect(self.damage(sent.prefix(80) + sent.suffix(Pattern.trailerSize)) == .lost(80))
        #expect(self.damage(sent.prefix(80)) == .lost(nil))
        #expect(self.damage(sent.prefix(160)) == .lost(nil))
    }

    @Test("writing and checking can start in the middle, as a resumed watch does")
    func resumed() {
        var (writer, checker) = (PatternWriter(Self.pattern, from: 256), PatternChecker(Self.pattern, from: 256))
        let bytes = writer.next(512)
        #expect(Array(bytes.readableBytesView) == Array(self.bytes(768)[256..<768]))
        checker.read(bytes)
        #expect(checker.offset == 768 && !checker.hasFailed)
    }

    @Test func streamsAndDirectionsDiffer() {
        let patterns = [1, 2].flatMap { [Pattern(stream: $0, direction: .up), Pattern(stream: $0, direction: .down)] }
        #expect(Set((patterns + [Pattern(named: "a"), Pattern(named: "b")]).map { self.bytes(32, of: $0) }).count == 6)
    }

    // MARK: Helpers

    /// With the trailer.
    private func bytes(_ count: Int, of pattern: Pattern = Self.pattern) -> [UInt8] {
        var writer = PatternWriter(pattern)
        let payload = writer.next(count)
        return Array(payload.readableBytesView) + writer.trailer.readableBytesView
    }

    private func check(_ bytes: [UInt8], pieces: ClosedRange<Int>, using random: inout SeededGenerator) -> PatternChecker {
        var (checker, rest) = (PatternChecker(Self.pattern), ByteBuffer(bytes: bytes))
        while rest.readableBytes > 0,
            let piece = rest.readSlice(length: min(rest.readableBytes, .random(in: pieces, using: &random)))
        {
            checker.read(piece)
        }
        return checker
    }

    private func damage(_ bytes: some Sequence<UInt8>) -> PatternDamage? {
        var random = SeededGenerator(seed: 3)
        var checker = self.check(Array(bytes), pieces: 500...1_500, using: &random)
        checker.expectEnd()
        return checker.mismatch?.damage
    }

    private func apply(_ tampering: Tampering, to sent: [UInt8], using random: inout SeededGenerator) -> [UInt8] {
        var bytes = sent
        let offset = Int.random(in: 0..<bytes.count - 1, using: &random)
        let range = offset..<min(offset + Int.random(in: 1...64, using: &random), bytes.count)
        switch tampering {
        case .lost: bytes.removeSubrange(range)
        case .duplicated: bytes.insert(contentsOf: sent[range], at: offset)
        case .swapped: bytes.swapAt(offset, offset + 1)
        case .flipped: bytes[offset] ^= 1 << UInt8.random(in: 0...7, using: &random)
        case .truncated: bytes.removeLast(range.count)
        case .foreign:
            let other = self.bytes(sent.count - Pattern.trailerSize, of: Pattern(stream: 6, direction: .down))
            bytes.replaceSubrange(offset..., with: other[offset...])
        }
        return bytes
    }
}
