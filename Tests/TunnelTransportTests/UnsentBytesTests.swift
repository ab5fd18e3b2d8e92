import NIOCore
import Testing

@testable import TunnelTransport

@Suite struct UnsentBytesTests {
    /// A long transfer to a program that is slower than the link always has unsent data.
    @Test func aBacklogThatNeverEmptiesKeepsNothingThatIsSent() {
        var unsent = UnsentBytes()
        for number in 0..<100_000 {
            unsent.append(ByteBuffer(bytes: [UInt8(truncatingIfNeeded: number), 1, 2]))
            if number >= 10 { unsent.drop(3) }
        }
        #expect(unsent.entries <= 200)
        #expect(Array(unsent.last(30).readableBytesView.prefix(3)) == [UInt8(truncatingIfNeeded: 99_990), 1, 2])
    }
}
