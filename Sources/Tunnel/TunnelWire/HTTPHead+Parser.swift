import NIOCore

extension HTTPHead {
    /// Reads one head from a buffer that grows between calls. It searches each byte once, however slow the sender is.
    package struct Parser: Sendable {
        package enum Syntax: Sendable {
            /// Only CRLF ends a line, so nobody can slip a field past a front inside another's value.
            case strict
            /// A bare LF ends a line too, and lines without a colon are skipped.
            case lenient
        }

        private let limit: Int
        private let syntax: Syntax
        /// Nil until the start line is complete.
        private var head: HTTPHead?
        /// These two count from the buffer's reader index.
        private var lineStart = 0
        private var searched = 0

        /// - Parameter limit: in bytes, with the final empty line.
        package init(limit: Int = HTTPHead.limit, syntax: Syntax = .strict) {
            self.limit = limit
            self.syntax = syntax
        }

        /// Nil while it is incomplete. Consumes nothing.
        package mutating func startLine(in buffer: ByteBuffer) throws(WireError) -> String? {
            if self.head == nil, let line = try self.nextLine(in: buffer) { self.head = HTTPHead(Self.text(line), fields: []) }
            return self.head?.startLine
        }

        /// Consumes the head, or returns nil and consumes nothing while it is incomplete. The next head needs a new parser.
        package mutating func read(from buffer: inout ByteBuffer) throws(WireError) -> HTTPHead? {
            guard try self.startLine(in: buffer) != nil else { return nil }
            while let line = try self.nextLine(in: buffer) {
                if line.isEmpty {
                    buffer.moveReaderIndex(forwardBy: self.lineStart)
                    return self.head
                }
                if let colon = line.firstIndex(of: UInt8(ascii: ":")) {
                    self.head?.fields.append(Field(Self.text(line[..<colon]), Self.text(line[colon...].dropFirst())))
                } else if self.syntax == .strict {
                    throw WireError(.malformed, "an HTTP header field without a colon")
                }
            }
            return nil
        }

        /// Without its line break.
        private mutating func nextLine(in buffer: ByteBuffer) throws(WireError) -> ByteBufferView? {
            let bytes: ByteBufferView = buffer.readableBytesView.prefix(self.limit)
            while let feed = bytes.dropFirst(self.searched).firstIndex(of: UInt8(ascii: "\n")) {
                self.searched = feed + 1 - bytes.startIndex
                let line: ByteBufferView = bytes[(bytes.startIndex + self.lineStart)..<feed]
                let endsWithCRLF: Bool = line.last == UInt8(ascii: "\r")
                guard endsWithCRLF || self.syntax == .lenient else { continue }
                self.lineStart = self.searched
                return line.dropLast(endsWithCRLF ? 1 : 0)
            }
            guard bytes.count < self.limit else { throw WireError(.tooLong, "an HTTP head of more than \(self.limit) bytes") }
            self.searched = bytes.count
            return nil
        }

        /// Printable ASCII without surrounding white space.
        private static func text(_ line: ByteBufferView) -> String {
            var bytes = [UInt8](line.drop { $0 <= 0x20 })
            while let last = bytes.last, last <= 0x20 { bytes.removeLast() }
            return String(decoding: bytes.map { (0x20...0x7E).contains($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
        }
    }
}
