import Testing

@testable import TunnelTransport

@Suite struct DialLimiterTests {
    @Test func onlySoManyDialsAreUnderWay() {
        let limiter = DialLimiter(2)
        var begun: [Int] = []
        for number in 1...4 { limiter.acquire { begun.append(number) } }
        #expect(begun == [1, 2])
        limiter.release()
        #expect(begun == [1, 2, 3])
        limiter.release()
        limiter.release()
        limiter.acquire { begun.append(5) }
        #expect(begun == [1, 2, 3, 4, 5])
    }

    /// No resources are left to dial with: all queued dials fail, one after the other.
    @Test func dialsThatEndAtOnceNeedNoStack() {
        let limiter = DialLimiter(1)
        var ended = 0
        limiter.acquire {}
        for _ in 0..<200_000 {
            limiter.acquire {
                ended += 1
                limiter.release()
            }
        }
        limiter.release()
        #expect(ended == 200_000)
    }
}
