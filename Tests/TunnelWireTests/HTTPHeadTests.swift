import NIOCore
import Testing
import TunnelWire

@Suite struct HTTPHeadTests {
    private func fields(_ text: String, limit: Int = HTTPHead.limit, _ syntax: HTTPHead.Parser.Syntax) throws -> [HTTPHead.Field]?
    {
        var parser = HTTPHead.Parser(limit: limit, syntax: syntax)
        var buffer = ByteBuffer(string: "read before" + text)
        buffer.moveReaderIndex(forwardBy: "read before".count)
        return try parser.read(from: &buffer)?.fields
    }

    @Test func aBareLineFeedBeginsAFieldOnlyIfLenient() throws {
        let text = "GET / HTTP/1.1\r\nA: 1\nB: 2\r\n\r\n"
        #expect(try self.fields(text, .strict) == [.init("A", "1?B: 2")])
        #expect(try self.fields(text, .lenient) == [.init("A", "1"), .init("B", "2")])
        #expect(try self.fields("GET / HTTP/1.1\r\n\n", .strict) == nil)
    }

    @Test func aLineWithoutAColonIsSkippedOnlyIfLenient() throws {
        let text = "HTTP/1.1 200 OK\r\nA: 1\r\n folded\r\n\r\n"
        #expect(throws: WireError.self) { try self.fields(text, .strict) }
        #expect(try self.fields(text, .lenient) == [.init("A", "1")])
    }

    @Test func theLimitCountsTheHeadAndNotWhatFollows() throws {
        let text = "GET / HTTP/1.1\r\n\r\n"
        #expect(try self.fields(text + "more", limit: text.utf8.count, .strict) == [])
        let error = #expect(throws: WireError.self) { try self.fields(text, limit: text.utf8.count - 1, .strict) }
        #expect(error?.kind == .tooLong)
    }
}
