import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Workloads

@Suite("Pattern streams and the backend")
struct TrafficStreamTests {
    /// Faster than a real run, so that a test is short.
    private static let pace = PatternPace(chunk: 1024, interval: .milliseconds(10))

    @Test("finished streams are complete at both ends")
    func finished() async throws {
        try await withBackend("one", pace: Self.pace) { backend in
            let opened = Mutex<[Int]>([])
            let traffic = StreamTraffic(
                plan(backend.patternAddress, count: 20, finishAfter: .milliseconds(300) ... .milliseconds(600)))
            let report = try await traffic.run { count in opened.withLock { $0.append(count) } }
            #expect(opened.withLock { $0 } == [20])
            #expect(report.streams.map(\.id) == Array(1...20))
            for stream in report.streams {
                #expect(stream.end == .finished && stream.server == "one", "\(stream)")
                #expect(stream.openedAtMs != nil && stream.endedAtMs != nil && stream.error == nil)
                #expect(stream.bytesUp > 0)
            }
            // A stream may finish before the backend's first write.
            #expect(report.streams.contains { $0.bytesDown > 0 })
            try await until { backend.stats.finished == 20 }
            #expect(backend.stats.patternStreams == 20)
            #expect(backend.stats.corrupt + backend.stats.reset + backend.stats.eof == 0)
        }
    }

    @Test("streams still running at the end are reported as open, with their last gap")
    func open() async throws {
        // Nothing arrives after the header.
        let pace = PatternPace(chunk: 8, interval: .hours(1))
        try await withBackend("one", pace: pace) { backend in
            let traffic = StreamTraffic(plan(backend.patternAddress, count: 3, pace: pace))
            let report = try await traffic.run { _ in traffic.stop() }
            for stream in report.streams {
                #expect(stream.end == .open && stream.endedAtMs == nil && stream.error == nil, "\(stream)")
                #expect(stream.openedAtMs != nil && stream.longestGapAtMs == stream.openedAtMs)
            }
            #expect(report.streams.contains { $0.longestGapMs > 0 })
        }
    }

    @Test("finish-at-end closes open streams cleanly")
    func finishedAtEnd() async throws {
        try await withBackend("one", pace: Self.pace) { backend in
            let traffic = StreamTraffic(plan(backend.patternAddress, count: 20, finishesAtEnd: true))
            let report = try await traffic.run { _ in traffic.stop() }
            #expect(report.streams.count == 20)
            #expect(report.streams.allSatisfy { $0.end == .finished && $0.endedAtMs != nil }, "\(report.streams)")
            try await until { backend.stats.finished == 20 }
            #expect(backend.stats.corrupt + backend.stats.reset + backend.stats.eof == 0)
        }
    }

    @Test("the backend sends at the requested pace")
    func askedPace() async throws {
        try await withBackend("one", pace: PatternPace(chunk: 8, interval: .hours(1))) { backend in
            let traffic = StreamTraffic(
                plan(backend.patternAddress, count: 1, finishAfter: .seconds(1) ... .seconds(1), isPaceForBoth: true))
            let streams = try await traffic.run().streams
            #expect(streams.count == 1)
            // One write at the backend's default pace would be 8 bytes.
            #expect(streams.allSatisfy { $0.end == .finished && $0.bytesDown > 1_000 }, "\(streams)")
        }
    }

    @Test("stalls are recorded under the second in which they ended")
    func stalls() {
        var record = StallRecord()
        #expect(record.milliseconds.isEmpty)
        record.note(.milliseconds(20), at: .milliseconds(2_500))
        record.note(.milliseconds(30), at: .milliseconds(2_900))
        record.note(.milliseconds(10), at: .milliseconds(2_950))
        record.note(.milliseconds(5), at: .milliseconds(100))
        #expect(record.milliseconds == [5, 0, 30])
        record.note(.milliseconds(1), at: .hours(1_000))
        #expect(record.milliseconds.count == StallRecord.secondLimit)
    }

    @Test(
        "downstream damage is located and diagnosed",
        arguments: [
            (Tampering.flip(at: 5000), 5000, "changed"), (.lose(at: 5000, count: 8), 5000, "lost"),
            (.repeat(at: 5000, count: 8), 5008, "doubled"),
        ])
    func harmedDown(_ tampering: Tampering, place: Int, harm: String) async throws {
        let (streams, stats) = try await run(down: tampering)
        #expect(streams.allSatisfy { $0.harm == harm }, "\(streams)")
        let offset = place - "pattern one\n".utf8.count
        for stream in streams {
            #expect(stream.end == .corrupt)
            #expect(stream.error?.hasPrefix("byte \(offset) is ") == true, "\(stream.error ?? "")")
            #expect(stream.bytesDown == UInt64(offset))
        }
        #expect(stats.corrupt == 0)
    }

    @Test(
        "upstream damage is detected by the backend, which resets the stream",
        arguments: [Tampering.flip(at: 5000), .lose(at: 5000, count: 1), .repeat(at: 5000, count: 1)])
    func harmedUp(_ tampering: Tampering) async throws {
        let (streams, stats) = try await run(up: tampering)
        #expect(streams.allSatisfy { $0.end == .reset }, "\(streams)")
        #expect(stats.corrupt == streams.count)
        #expect(stats.harms.values.reduce(0, +) == streams.count && stats.harms["unknown"] == nil, "\(stats.harms)")
    }

    @Test("a FIN without a trailer is not a clean end")
    func unexpectedEnd() async throws {
        let (streams, _) = try await run(down: .end(at: 5000))
        #expect(streams.allSatisfy { $0.end == .eof && $0.bytesDown > 0 }, "\(streams)")
    }

    @Test("a FIN without a trailer is detected after the stream sent its own")
    func unexpectedEndAfterFinish() async throws {
        // The backend's trailer is lost, its FIN is not.
        try await withBackend("one", pace: PatternPace(chunk: 8, interval: .hours(1))) { backend in
            try await withRelay(to: backend.patternAddress, down: .end(at: "pattern one\n".utf8.count)) { relay in
                let report = try await StreamTraffic(
                    plan(
                        relay, count: 1, finishAfter: .milliseconds(1) ... .milliseconds(1),
                        pace: PatternPace(chunk: 8, interval: .hours(1)))
                ).run()
                #expect(report.streams.map(\.end) == [.eof])
            }
        }
    }

    @Test("a reset is reported as one")
    func reset() async throws {
        let (streams, _) = try await run(down: .reset(at: 5000))
        #expect(streams.allSatisfy { $0.end == .reset && $0.error == "connection reset" }, "\(streams)")
    }

    @Test("a backend that stops resets its streams")
    func backendStops() async throws {
        let backend = try await Backend.start(name: "one", https: loopback(), pattern: loopback(), pace: Self.pace)
        let traffic = StreamTraffic(plan(backend.patternAddress, count: 5))
        let (opened, announce) = AsyncStream<Int>.makeStream()
        async let report = traffic.run { announce.yield($0) }
        for await count in opened {
            #expect(count == 5)
            break
        }
        try await backend.stop()
        #expect(try await report.streams.map(\.end) == Array(repeating: .reset, count: 5))
    }

    @Test("a refused connection and a missing header are told apart")
    func neverOpened() async throws {
        let silent = try await Listener.start { _ in }
        let late = try await StreamTraffic(plan(silent.address, count: 2, openTimeout: .milliseconds(200))).run()
        #expect(late.streams.count == 2)
        #expect(late.streams.allSatisfy { $0.end == .timeout && $0.openedAtMs == nil && $0.endedAtMs != nil })
        try await silent.stop()
        let opened = Mutex<[Int]>([])
        let refused = try await StreamTraffic(plan(refusedAddress(), count: 2)).run { count in
            opened.withLock { $0.append(count) }
        }
        #expect(refused.streams.count == 2)
        #expect(refused.streams.allSatisfy { $0.end == .failed && $0.error == "connection refused" })
        #expect(opened.withLock { $0 } == [0])
    }

    @Test("a connection without a header is not a stream")
    func healthCheck() async throws {
        try await withBackend("one", pace: Self.pace) { backend in
            let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(to: backend.patternAddress).get()
            try await channel.close()
            try await until { backend.stats.patternConnections == 1 }
            #expect(backend.stats.patternStreams == 0)
        }
    }

    // MARK: Helpers

    /// Runs three streams through a relay that damages each in the same way.
    private func run(
        up: Tampering = .none, down: Tampering = .none
    ) async throws -> (streams: [StreamResult], stats: BackendStats) {
        try await withBackend("one", pace: Self.pace) { backend in
            try await withRelay(to: backend.patternAddress, up: up, down: down) { relay in
                let report = try await StreamTraffic(plan(relay, count: 3)).run()
                try await until {
                    let stats = backend.stats
                    return stats.finished + stats.corrupt + stats.reset + stats.eof == 3
                }
                #expect(report.streams.count == 3)
                return (report.streams, backend.stats)
            }
        }
    }

    private func plan(
        _ address: SocketAddress, count: Int, finishAfter: ClosedRange<TimeAmount>? = nil, openTimeout: TimeAmount = .seconds(20),
        pace: PatternPace = Self.pace, isPaceForBoth: Bool = false, finishesAtEnd: Bool = false
    ) -> StreamsPlan {
        StreamsPlan(
            forward: address, count: count, duration: .seconds(60), finishAfter: finishAfter, openTimeout: openTimeout,
            pace: pace,
            isPaceForBoth: isPaceForBoth, finishesAtEnd: finishesAtEnd, seed: 42)
    }
}
