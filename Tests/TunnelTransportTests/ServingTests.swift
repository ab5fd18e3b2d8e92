import NIOCore
import NIOPosix
import Testing
import TunnelSession
import TunnelWire

@testable import TunnelTransport

/// A session that serves streams on a link without TLS. The test acts as both its peer and its target.
private final class Served: SessionDelegate, @unchecked Sendable {
    typealias Answer = @Sendable (SessionDriver, StreamID, StreamSocket) -> Void

    let target: RawSocket
    private let peer: RawSocket
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    /// Used only on the loop.
    private let driver: SessionDriver
    private let link = LinkHandler(allocator: ByteBufferAllocator())
    private let answer: Answer

    static func with(answer: @escaping Answer = { $0.serve($1, with: $2) }, _ body: (Served) async throws -> Void) async throws {
        let listener = try RawSocket.listen()
        defer { listener.close() }
        let served = try await Served(listener: listener, answer: answer)
        defer { served.close() }
        try await body(served)
    }

    private init(listener: RawSocket, answer: @escaping Answer) async throws {
        let channel = try await ClientBootstrap(group: self.loop).connect(host: "127.0.0.1", port: listener.port).get()
        let environment = TransportEnvironment(eventLoop: self.loop, budget: .init(limit: 1 << 30), metrics: TransportMetrics())
        var configuration = SessionConfiguration()
        configuration.heartbeatTimeout = .seconds(60)
        self.driver = SessionDriver(side: .acceptor, configuration: configuration, environment: environment)
        self.peer = try listener.accept()
        self.target = try RawSocket.listen()
        self.answer = answer
        try await self.loop.run {
            self.driver.delegate = self
            try channel.pipeline.syncOperations.addHandler(self.link)
            try self.driver.attach(self.link, peerReceived: 0, unread: ByteBuffer())
        }
    }

    private func close() {
        self.loop.execute {
            self.driver.end(.peerGone)
            for socket in [self.peer, self.target] { socket.close() }
        }
    }

    /// Delivers the frames in one read; `then` runs within the same event loop tick.
    func receive(_ frames: [ByteBuffer], then: @escaping @Sendable (SessionDriver) -> Void = { _ in }) async throws {
        try await self.loop.run {
            for frame in frames { self.driver.link(self.link, received: frame) }
            self.driver.linkReadCompleted(self.link)
            then(self.driver)
        }
    }

    /// The stream ids of the next frames of one type that the session sends.
    func streams(ofNext count: Int, _ type: FrameType) async throws -> Set<StreamID> {
        try await onThread {
            var streams: Set<StreamID> = []
            while streams.count < count {
                let packed = try #require(ByteBuffer(bytes: self.peer.receive(exactly: 8)).getInteger(at: 0, as: UInt64.self))
                let header = FrameHeader(packed: packed)
                _ = try self.peer.receive(exactly: header.length)
                if header.type == type { streams.insert(header.stream) }
            }
            return streams
        }
    }

    func session(_ session: SessionDriver, asks id: StreamID, for open: Open) {
        session.dial(DialTarget(host: "127.0.0.1", port: self.target.port), timeout: .seconds(5), for: id) { result in
            if case .success(let socket as StreamSocket) = result { self.answer(session, id, socket) }
        }
    }
    func session(_ session: SessionDriver, received message: ControlMessage) {}
    func session(_ session: SessionDriver, lostLink cause: LinkLoss) {}
    func session(_ session: SessionDriver, ended end: SessionEnd) {}
}

extension Transport {
    /// Work that is deferred until the peer has its replies must still be done.
    @Suite struct ServingTests {
        private func open(_ id: StreamID) -> ByteBuffer { Open(destination: .service("a"), source: "test").frame(stream: id) }

        @Test func targetsThatSpeakFirstAreAllHeard() async throws {
            try await Served.with { served in
                let ids = Array(stride(from: StreamID(1), to: 40, by: 2))
                try await served.receive(ids.map(self.open))
                let targets = try await onThread { try ids.map { _ in try served.target.accept() } }
                defer { for target in targets { target.close() } }
                for target in targets { try target.send("SSH-2.0") }
                #expect(try await served.streams(ofNext: ids.count, .data) == Set(ids))
            }
        }

        /// If left open, it would accept bytes and drop them.
        @Test(arguments: [true, false])
        func aStreamThatWasCalledOpenAndIsNotServedIsReset(isRefused: Bool) async throws {
            let answer: Served.Answer = { driver, id, socket in
                socket.abandon()
                if isRefused { driver.refuse(id, Refusal(.unknownDestination, "removed meanwhile")) }
            }
            try await Served.with(answer: answer) { served in
                try await served.receive([self.open(1)])
                #expect(try await served.streams(ofNext: 1, .opened) == [1])
                #expect(try await served.streams(ofNext: 1, .reset) == [1])
            }
        }

        enum Sequel: CaseIterable { case nothing, end, handoff, reload }

        @Test(arguments: Sequel.allCases)
        func theLastFinReachesItsProgram(followedBy sequel: Sequel) async throws {
            try await Served.with { served in
                try await served.receive([self.open(1)])
                let target = try await onThread { try served.target.accept() }
                defer { target.close() }
                target.finish()
                #expect(try await served.streams(ofNext: 1, .fin) == [1])
                try await served.receive([StreamFrames.empty(.fin, stream: 1)]) { driver in
                    if sequel == .reload { driver.resetStreams(.other) }
                    if sequel == .end { driver.end(.peerGone) }
                    if sequel == .handoff { _ = driver.freeze(closeFrame: Close(.shutdown, "test")) }
                }
                #expect(try await onThread { try target.receive() } == [])
            }
        }
    }
}
