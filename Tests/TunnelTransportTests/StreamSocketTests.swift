import Foundation
import NIOCore
import NIOPosix
import Testing
import TunnelSession
import TunnelWire

@testable import TunnelTransport

/// A fake session that records a socket's callbacks. Loop-bound.
private final class NotingOwner: StreamSocketOwner {
    enum Note: Sendable, Equatable {
        case read([UInt8])
        case finished
        case consumed(Int)
        case closed(isClean: Bool)
    }

    let notes: Log<Note>

    init(notes: Log<Note>) { self.notes = notes }

    func socket(_ id: StreamID, read bytes: consuming ByteBuffer) -> Bool {
        self.notes.add(.read(Array(bytes.readableBytesView)))
        return false
    }
    func socketFinished(_ id: StreamID) { self.notes.add(.finished) }
    func socket(_ id: StreamID, consumed bytes: Int) { self.notes.add(.consumed(bytes)) }
    func socketClosed(_ id: StreamID, isClean: Bool) { self.notes.add(.closed(isClean: isClean)) }
}

extension Transport {
    /// Edge cases of a stream's socket, between the kernel and a session.
    @Suite struct StreamSocketTests {
        /// A connection with a `StreamSocket` at one end and the test at the other.
        private final class Pair: @unchecked Sendable {
            let loop: any EventLoop
            let notes = Log<NotingOwner.Note>()
            let far: RawSocket
            /// Used only on the loop.
            let socket: StreamSocket
            private let owner: NotingOwner
            private let listener: StreamListener

            init(loop: any EventLoop, receiveBuffer: CInt? = nil, isAttached: Bool = true) async throws {
                self.loop = loop
                let metrics = TransportMetrics()
                let accepted = Log<UncheckedBox<StreamSocket>>()
                self.listener = try await loop.flatSubmit {
                    let environment = TransportEnvironment(
                        eventLoop: loop, budget: MemoryBudget(limit: 1 << 30), metrics: metrics)
                    guard let address = try? SocketAddress(ipAddress: "127.0.0.1", port: 0) else {
                        return loop.makeFailedFuture(Overdue(description: "no address"))
                    }
                    return StreamListener.bind(address, environment: environment) { socket, _ in
                        accepted.add(UncheckedBox(socket))
                    }
                }.get()
                let port = self.listener.port
                self.far = try await onThread { try RawSocket.connect(port: port, receiveBuffer: receiveBuffer) }
                self.socket = try await eventually("the connection is accepted") { accepted.entries.first }.value
                self.owner = NotingOwner(notes: self.notes)
                if isAttached { try await self.attach() }
            }

            func attach() async throws { try await self.loop.run { self.socket.attach(to: self.owner, as: 1) } }

            func run(_ body: @escaping @Sendable (StreamSocket) -> Void) async throws {
                try await self.loop.run { body(self.socket) }
            }

            func close() async throws {
                try await self.run { $0.abort() }
                try await self.listener.close().get()
            }

            var consumed: Int { self.notes.entries.reduce(0) { if case .consumed(let count) = $1 { $0 + count } else { $0 } } }
            var ends: [NotingOwner.Note] {
                self.notes.entries.filter { if case .closed = $0 { true } else { $0 == .finished } }
            }
        }

        private func withPair(
            receiveBuffer: CInt? = nil, isAttached: Bool = true, _ body: (Pair) async throws -> Void
        ) async throws {
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let pair = try await Pair(loop: group.next(), receiveBuffer: receiveBuffer, isAttached: isAttached)
            do { try await body(pair) } catch {
                try? await pair.close()
                try await group.shutdownGracefully()
                throw error
            }
            try await pair.close()
            try await group.shutdownGracefully()
        }

        private let pattern = Pattern(seed: 11)

        /// Delivers the first `count` bytes of the pattern to the socket in chunks of `piece`, flushing about every sixteen.
        private func deliver(
            _ count: Int, piece: Int, to pair: Pair, piecesPerFlush: Int = 16, thenFinish: Bool
        ) async throws {
            let pattern = self.pattern
            try await pair.run { socket in
                var (done, pieces) = (0, 0)
                while done < count {
                    let bytes = pattern.withBytes(at: done, count: min(piece, count - done)) { ByteBuffer(bytes: $0) }
                    done += bytes.readableBytes
                    pieces += 1
                    socket.isDirty = true
                    socket.deliver(bytes)
                    if pieces % piecesPerFlush == 0 { socket.flush() }
                }
                if thenFinish { socket.finishOutputAfterFlush() }
                socket.flush()
            }
        }

        @Test func dataFinAndResetInOneReadEndWithAReset() async throws {
            try await self.withPair { pair in
                try await pair.run { socket in
                    socket.isDirty = true
                    socket.deliver(ByteBuffer(string: "too large"))
                    socket.finishOutputAfterFlush()
                    socket.flushAndAbort()
                }
                let answer = try await onThread { pair.far.drain() }
                #expect(answer.count == 9 && answer.end == .reset)
            }
        }

        /// A host that loses power sends nothing. Only TCP keepalive can detect that; the program behind the tunnel cannot.
        @Test func anIdleConnectionIsLookedAfterByTheKernel() async throws {
            try await self.withPair { pair in
                // Read to EOF: the kernel returns one page at a time.
                let bytes = try #require(FileHandle(forReadingAtPath: "/proc/net/tcp")).readDataToEndOfFile()
                let table = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { line in
                    line.split(separator: " ").map(String.init)
                }
                // Columns of proc_net_tcp(5): the remote address, the state (01 is established) and the timer (02 is keepalive).
                let far = String(format: ":%04X", pair.far.port)
                let own = table.filter { $0.count > 5 && $0[2].hasSuffix(far) && $0[3] == "01" }
                #expect(!own.isEmpty && own.allSatisfy { $0[5].hasPrefix("02:") }, "\(own)")
            }
        }

        @Test func connectionsWithinTheMachineUseReno() async throws {
            try await self.withPair { pair in
                let target = try RawSocket.listen()
                defer { target.close() }
                let dialled = try LoopbackConnection.make(to: SocketAddress(ipAddress: "127.0.0.1", port: target.port))
                let accepted = try await pair.loop.run { pair.socket.freeze()?.descriptor }
                for descriptor in try [#require(dialled), #require(accepted)] {
                    defer { close(descriptor) }
                    var (name, size) = ([UInt8](repeating: 0, count: 16), socklen_t(16))
                    getsockopt(descriptor, CInt(IPPROTO_TCP), TCP_CONGESTION, &name, &size)
                    #expect(String(decoding: name.prefix { $0 != 0 }, as: UTF8.self) == "reno")
                }
            }
        }

        /// Up to 32 chunks are written directly, bypassing the channel; the rest go through it.
        @Test(arguments: [400, 5_000, 60_000], [1, 16, 50])
        func aSlowReaderGetsEveryByteAndThenTheEnd(piece: Int, piecesPerFlush: Int) async throws {
            let (pattern, count) = (self.pattern, 12 << 20)
            try await self.withPair(receiveBuffer: 8_192) { pair in
                try await self.deliver(count, piece: piece, to: pair, piecesPerFlush: piecesPerFlush, thenFinish: true)
                #expect(pair.consumed < count)
                let far = pair.far
                let received = try await onThread { far.receive(pattern) { if $0 < 600_000 { usleep(200) } } }
                #expect(received.count == count && received.firstDifference == nil && received.end == .finished)
                try await eventually("everything is reported") { pair.consumed == count }
                #expect(pair.ends.isEmpty)
                far.finish()
                try await eventually("the socket closed cleanly") { pair.ends == [.finished, .closed(isClean: true)] }
            }
        }

        /// NIO closes the whole channel when its output is closed after its input. That must wait until everything is written.
        @Test func theSameWhenItsInputHasEndedBefore() async throws {
            let (pattern, count) = (self.pattern, 12 << 20)
            try await self.withPair(receiveBuffer: 8_192) { pair in
                let far = pair.far
                far.finish()
                try await eventually("the end is seen") { pair.ends == [.finished] }
                try await self.deliver(count, piece: 30_000, to: pair, thenFinish: true)
                #expect(pair.consumed < count && pair.ends == [.finished])
                let received = try await onThread { far.receive(pattern) { if $0 < 600_000 { usleep(200) } } }
                #expect(received.count == count && received.firstDifference == nil && received.end == .finished)
                try await eventually("the socket closed cleanly") { pair.ends == [.finished, .closed(isClean: true)] }
                #expect(pair.consumed == count)
            }
        }

        @Test func theOutputsEndFirstIsCleanToo() async throws {
            try await self.withPair { pair in
                try await pair.run { $0.finishOutput() }
                try await onThread { try pair.far.send("last words") }
                pair.far.finish()
                try await eventually("the socket closed cleanly") { pair.ends == [.finished, .closed(isClean: true)] }
                #expect(pair.notes.entries.contains(.read(Array("last words".utf8))))
            }
        }

        @Test func anRSTIsNeverClean() async throws {
            for outputEndsFirst in [true, false] {
                try await self.withPair { pair in
                    if outputEndsFirst { try await pair.run { $0.finishOutput() } }
                    pair.far.reset()
                    try await eventually("the end is seen") { pair.ends == [.closed(isClean: false)] }
                }
            }
        }

        @Test func anAbortIsAnRST() async throws {
            try await self.withPair { pair in
                try await pair.run { $0.abort() }
                #expect(try await onThread { pair.far.drain().end } == .reset)
                #expect(pair.notes.entries.isEmpty)
            }
        }

        /// Small chunks behind a backlog are coalesced, so that they do not each pin the buffer that they arrived in.
        @Test func whatABacklogPinsIsBounded() async throws {
            try await self.withPair(receiveBuffer: 8_192) { pair in
                // Fill the kernel's buffers.
                try await self.deliver(8 << 20, piece: 60_000, to: pair, thenFinish: false)
                let before = try await pair.loop.run { pair.socket.pendingWrites }
                try await pair.run { socket in
                    for _ in 0..<5_000 {
                        var large = ByteBufferAllocator().buffer(capacity: 32_768)
                        large.writeRepeatingByte(1, count: 30_000)
                        if let piece = large.readSlice(length: 10) {
                            socket.isDirty = true
                            socket.deliver(piece)
                            socket.flush()
                        }
                    }
                }
                let after = try await pair.loop.run { pair.socket.pendingWrites }
                // 50 000 bytes, coalesced into chunks of 16 KiB.
                #expect(after - before <= 4)
            }
        }

        /// The first chunk that the kernel does not accept may be one log line in a buffer of half a megabyte.
        @Test func theFirstPieceThatIsStuckPinsLittle() async throws {
            try await self.withPair(receiveBuffer: 8_192) { pair in
                try await pair.run { socket in
                    for _ in 0..<400_000 where socket.pendingWrites == 0 {
                        var large = ByteBufferAllocator().buffer(capacity: 512 << 10)
                        large.writeRepeatingByte(1, count: 100)
                        socket.isDirty = true
                        socket.deliver(large)
                        socket.flush()
                    }
                }
                let (writes, pinned) = try await pair.loop.run { (pair.socket.pendingWrites, pair.socket.unsent.footprint) }
                #expect(writes > 0 && pinned <= 4_096)
            }
        }

        /// A handoff carries exactly the bytes that the kernel has not accepted: `count` bytes that were flushed, and a few that
        /// were not.
        @Test(arguments: [1_000, 8 << 20], [1, 16]) func anotherProcessGetsWhatTheKernelLacks(
            count: Int, piecesPerFlush: Int
        ) async throws {
            try await self.withPair(receiveBuffer: 8_192) { pair in
                try await self.deliver(count, piece: 1_000, to: pair, piecesPerFlush: piecesPerFlush, thenFinish: false)
                let last = self.pattern.withBytes(at: count, count: 50) { ByteBuffer(bytes: $0) }
                let frozen = try await pair.loop.run {
                    pair.socket.isDirty = true
                    pair.socket.deliver(last)
                    return pair.socket.freeze()
                }
                let socket = try #require(frozen)
                // The connection's new owner closes it in good order.
                var orderly = linger(l_onoff: 0, l_linger: 0)
                setsockopt(socket.descriptor, SOL_SOCKET, SO_LINGER, &orderly, socklen_t(MemoryLayout<linger>.size))
                shutdown(socket.descriptor, CInt(SHUT_WR))
                close(socket.descriptor)
                let received = try await onThread { [pattern] in pair.far.receive(pattern) }
                #expect(received.firstDifference == nil)
                #expect(received.count + socket.unsent.readableBytes == count + last.readableBytes)
                #expect(count > 1_000 || received.count == count)
                let difference = socket.unsent.withUnsafeReadableBytes { pattern.difference($0, at: received.count) }
                #expect(difference == nil)
                #expect(pair.consumed + socket.consumed == received.count)
            }
        }

        /// The program has finished sending, and its session has ended.
        @Test func whatHasArrivedOutlivesTheSession() async throws {
            try await self.withPair(receiveBuffer: 8_192) { pair in
                let budget = MemoryBudget(limit: 1 << 30)
                pair.far.finish()
                try await pair.run { $0.readMore() }
                try await eventually("the end of the program's bytes") { pair.notes.entries == [.finished] }
                let count = 8 << 20
                try await self.deliver(count, piece: 60_000, to: pair, thenFinish: true)
                #expect(try await pair.loop.run { pair.socket.outlive(budget: budget) })
                #expect(budget.held > 0)
                let received = try await onThread { [pattern] in pair.far.receive(pattern) }
                #expect(received.count == count && received.end == .finished && received.firstDifference == nil, "\(received)")
                try await eventually("nothing is held any more") { budget.held == 0 }
            }
        }

        @Test func whatHappensBeforeItsStreamIsThereIsReportedThen() async throws {
            try await self.withPair(isAttached: false) { pair in
                try await onThread { try pair.far.send("early") }
                pair.far.finish()
                // NIO reads a closing socket to EOF even without a read request.
                try await eventually("it has read") { try await pair.loop.run { pair.socket.bytesRead == 5 } }
                #expect(pair.notes.entries.isEmpty)
                try await pair.attach()
                #expect(pair.notes.entries == [.read(Array("early".utf8)), .finished])
            }
        }

        @Test func aConnectionThatIsGoneBeforeItsStreamIsReportedThen() async throws {
            try await self.withPair(isAttached: false) { pair in
                pair.far.reset()
                try await eventually("it is closed") { try await pair.loop.run { pair.socket.localAddress == nil } }
                try await pair.attach()
                #expect(pair.notes.entries == [.closed(isClean: false)])
            }
        }

        @Test func nothingIsReadUnlessAsked() async throws {
            try await self.withPair { pair in
                try await onThread { try pair.far.send("one") }
                // The socket is not polled for reading at all, so nothing has arrived a few loop ticks later.
                for _ in 0..<20 { try await pair.loop.run {} }
                #expect(pair.notes.entries.isEmpty)
                try await pair.run { $0.readMore() }
                try await eventually("it is read") { pair.notes.entries == [.read(Array("one".utf8))] }
                try await onThread { try pair.far.send("two") }
                for _ in 0..<20 { try await pair.loop.run {} }
                #expect(pair.notes.count == 1)
            }
        }
    }

    /// Streams that close while there is no link.
    @Suite struct LinklessEndTests {
        /// A gracefully closed local connection loses none of its unsent bytes while the link is down.
        @Test func aCleanCloseWhileTheLinkIsAwayLosesNothing() async throws {
            let (up, down) = (Pattern(seed: 21), Pattern(seed: 22))
            try await TunnelBed.with { bed in
                let arrived = Log<Received>()
                bed.service(
                    "late",
                    try Backend(keptBy: bed) { socket in
                        try socket.send(down, count: 1_000)
                        socket.finish()
                        arrived.add(socket.receive(up))
                    })
                let client = try await bed.client()
                let port = try await client.forward(to: "late").port
                let socket = try await onThread {
                    let socket = try RawSocket.connect(port: port)
                    _ = socket.receive(down)
                    return socket
                }
                // The server's direction is closed. Now the link fails, then the client's direction closes with data pending.
                bed.proxy.setDown(true)
                bed.proxy.cutNow(.reset)
                try await eventually("the link is gone") { try await client.snapshot()?.isAttached == false }
                try await onThread { try socket.send(up, count: 50_000) }
                socket.finish()
                socket.close()
                try await eventually("the local connection is over") {
                    try await client.loop.run { client.driver?.streamCount == 0 }
                }
                #expect(arrived.entries.isEmpty)
                bed.proxy.setDown(false)
                try await eventually("the backend has it all") { arrived.count == 1 }
                let received = arrived.entries[0]
                #expect(received.count == 50_000 && received.firstDifference == nil && received.end == .finished)
                try await bed.streamsAreForgotten(by: client)
            }
        }
    }
}
