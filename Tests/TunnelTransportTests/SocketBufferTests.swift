import Testing

@testable import TunnelTransport

@Suite struct SocketBufferTests {
    /// In MiB and milliseconds.
    private func verdicts(sizes: [Int] = [4, 4], isFull: Bool = true, roundTrip: Int = 200, queue: Int = 0) -> [Bool] {
        var buffer = SocketBuffer(.send)
        let path = TCPSample(
            roundTrip: .milliseconds(roundTrip + queue), shortestRoundTrip: .milliseconds(roundTrip), delivered: 0,
            segment: 1_448, congestionWindow: .max)
        return sizes.map { buffer.isCapped(size: $0 << 20, isFull: isFull, on: path) }
    }

    @Test func autotuningComesFirst() { #expect(self.verdicts(sizes: [3, 4, 4]) == [false, false, true]) }

    @Test func otherLimitsAreNotBlamedOnTheBuffer() {
        #expect(self.verdicts(isFull: false) == [false, false])
        #expect(self.verdicts(roundTrip: 1) == [false, false])
        #expect(self.verdicts(queue: 200) == [false, false])
        #expect(self.verdicts(sizes: [64, 64]) == [false, false])
    }
}
