import NIOCore
import Support

/// The payload of every workload: each 8-byte word is a function of the stream, its direction and the offset.
///
/// The receiver can therefore detect any lost, duplicated, moved or changed byte at the offset where it happened. The high bit
/// of every word is set, which distinguishes it from the ASCII trailer.
struct Pattern: Sendable {
    /// As seen by the side that opened the stream.
    enum Direction: UInt64, Sendable {
        case up = 0x75_70_75_70_75_70_75_70
        case down = 0x64_6F_77_6E_64_6F_77_6E
    }

    static let wordSize = 8
    /// A complete stream ends with this mark and its length as a big-endian 64-bit integer.
    static let trailerMark = Array("the end\n".utf8)
    static let trailerSize = Self.trailerMark.count + 8
    /// The increment of SeededGenerator, whose state after n steps is `seed + n * gamma`: that gives random access to its output.
    private static let gamma: UInt64 = 0x9E37_79B9_7F4A_7C15

    private let seed: UInt64

    init(stream: UInt64, direction: Direction) {
        var generator = SeededGenerator(seed: (stream ^ direction.rawValue) &- Self.gamma)
        self.seed = generator.next()
    }

    /// The pattern of an HTTP body, which both sides derive from the request's ID.
    init(named name: String) { self.init(stream: Self.streamNumber(of: name), direction: .down) }

    /// FNV-1a: it only has to tell streams apart.
    static func streamNumber(of name: String) -> UInt64 {
        name.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    /// Sent big-endian.
    func word(_ index: UInt64) -> UInt64 {
        var generator = SeededGenerator(seed: self.seed &+ index &* Self.gamma)
        return generator.next() | 1 << 63
    }
}

/// Produces a pattern in pieces.
struct PatternWriter {
    private let pattern: Pattern
    /// The offset of the next byte; a multiple of the word size.
    private(set) var offset: UInt64

    init(_ pattern: Pattern, from offset: UInt64 = 0) {
        self.pattern = pattern
        self.offset = offset
    }

    /// The next `size` bytes, rounded down to whole words.
    mutating func next(_ size: Int) -> ByteBuffer {
        let size = size - size % Pattern.wordSize
        var buffer = ByteBuffer()
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { bytes in
            var position = 0
            while position < size {
                let word = self.pattern.word(self.offset / 8)
                bytes.storeBytes(of: word.bigEndian, toByteOffset: position, as: UInt64.self)
                position += Pattern.wordSize
                self.offset &+= 8
            }
            return size
        }
        return buffer
    }

    /// Marks the end, so that the receiver can tell a complete stream from a truncated one.
    var trailer: ByteBuffer {
        var buffer = ByteBuffer(bytes: Pattern.trailerMark)
        buffer.writeInteger(self.offset)
        return buffer
    }
}
