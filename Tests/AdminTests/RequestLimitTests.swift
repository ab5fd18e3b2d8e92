import Testing

@testable import AdminModel
@testable import AdminServer

@Suite struct ResponseLimiterTests {
    @Test func allowsOneResponseAtATime() throws {
        let limiter = ResponseLimiter()
        var permit: ResponseLimiter.Permit? = try limiter.take()
        #expect(throws: AdminError.self) { try limiter.take() }
        withExtendedLifetime(permit) {}
        permit = nil
        #expect(throws: Never.self) { try limiter.take() }
        #expect(throws: Never.self) { try limiter.take() }
    }
}

@Suite struct StopRequestTests {
    @Test func thereIsRoomBesideListeners() {
        #expect(StopRequest().room(besides: 3) == nil)
        #expect(StopRequest(store: 2_000).room(besides: 10) == 2_000)
        #expect(StopRequest(store: 2_000, capacity: 100).room(besides: 82) == 18)
        #expect(StopRequest(store: 20, capacity: 10).room(besides: 82) == 0)
    }

    /// Anyone who is allowed to stop the process can send arbitrary values.
    @Test(arguments: [Int.max, Int.min, -1]) func absurdNumbersDoNoHarm(number: Int) throws {
        for request in [
            StopRequest(store: number), StopRequest(store: 7, capacity: number), StopRequest(store: number, capacity: number),
        ] {
            let room = try #require(request.room(besides: 82))
            #expect((0...1 << 30).contains(room))
        }
    }
}
