import Glibc
import NIOCore
import Testing

@testable import TunnelTransport

@Suite struct DirectWriteTests {
    private func withPair(_ body: (_ writer: CInt, _ reader: CInt) -> Void) throws {
        var ends: [CInt] = [-1, -1]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0)
        defer { for end in ends { close(end) } }
        body(ends[0], ends[1])
    }

    @Test(arguments: [1, 5, DirectWrite.maximumPieces, 100]) func piecesArriveInTheirOrder(count: Int) throws {
        try self.withPair { writer, reader in
            let pieces = (0...count).map { ByteBuffer(repeating: UInt8($0), count: $0) }.dropFirst()
            let expected = pieces.prefix(DirectWrite.maximumPieces).flatMap(\.readableBytesView)
            #expect(DirectWrite.send(pieces, to: writer) == expected.count)
            var arrived = [UInt8](repeating: 0, count: 8_192)
            let length = recv(reader, &arrived, arrived.count, CInt(MSG_DONTWAIT))
            #expect(Array(arrived.prefix(max(0, length))) == expected)
        }
    }

    @Test func aFullSocketIsNotWaitedFor() throws {
        try self.withPair { writer, _ in
            let pieces = [ByteBuffer](repeating: ByteBuffer(repeating: 1, count: 1 << 20), count: 32)
            #expect((1..<32 << 20).contains(DirectWrite.send(pieces[...], to: writer)))
            #expect(DirectWrite.send(pieces[...], to: writer) == 0)
        }
    }

    @Test func aReaderThatIsGoneRaisesNoSignal() throws {
        try self.withPair { writer, reader in
            shutdown(reader, CInt(SHUT_RDWR))
            #expect(DirectWrite.send([ByteBuffer(string: "late")], to: writer) == 0)
        }
    }
}
