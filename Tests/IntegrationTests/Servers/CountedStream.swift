import Foundation
import Synchronization
import TestKit

#if canImport(Glibc)
import Glibc
#endif

/// A connection to a `NamedBackend` that continuously echoes a counted pattern, to detect lost, duplicated or reordered bytes in
/// either direction.
final class CountedStream: Sendable {
    enum Fate: Equatable, Sendable {
        /// Everything that was sent came back, followed by EOF.
        case whole
        /// It was reset; the data until then was correct.
        case reset
    }

    /// The number of the backend.
    let number: Int
    private let socket: PlainSocket
    private let traffic: CountedTraffic
    private let sender: Task<Int, any Error>
    private let receiver: Task<Fate, any Error>

    private init(number: Int, socket: PlainSocket) {
        let traffic = CountedTraffic()
        self.number = number
        self.socket = socket
        self.traffic = traffic
        self.sender = Task { try await onThread { try traffic.send(socket) } }
        self.receiver = Task { try await onThread { try traffic.receive(socket) } }
    }

    /// Connects to a port of 127.0.0.1 and starts sending.
    static func open(port: Int) async throws -> CountedStream {
        let (socket, greeting) = try await onThread {
            let socket = try PlainSocket.connect(port: port)
            return (socket, try socket.read(exactly: 1))
        }
        guard let digit = greeting.first.map({ Character(UnicodeScalar($0)) }), let number = digit.wholeNumberValue else {
            throw TestError("expected the backend to say its number, got \(greeting)")
        }
        return CountedStream(number: number, socket: socket)
    }

    static func open(_ count: Int, port: Int) async throws -> [CountedStream] {
        var streams: [CountedStream] = []
        for _ in 0..<count { streams.append(try await self.open(port: port)) }
        return streams
    }

    /// Waits until bytes that are sent from now on have come back.
    func goesOn() async throws {
        let traffic = self.traffic
        let wanted = traffic.sent.load(ordering: .relaxed) + CountedTraffic.block
        try await eventually("the stream to go on", within: .seconds(30)) {
            traffic.isOver.load(ordering: .relaxed) || traffic.received.load(ordering: .relaxed) >= wanted
        }
        let received = traffic.received.load(ordering: .relaxed)
        guard received >= wanted else { throw TestError("expected the stream to go on, but it was over after \(received) bytes") }
    }

    /// Waits until the stream is reset; throws if it carried corrupt data before that.
    func whenReset() async throws {
        let traffic = self.traffic
        try await eventually("the stream to be reset", within: .seconds(30)) { traffic.isOver.load(ordering: .relaxed) }
        _ = try await self.receiver.value
    }

    /// Stops sending and waits for the end. Throws if a byte was lost, duplicated or changed.
    func finish() async throws -> Fate {
        self.traffic.isEnding.store(true, ordering: .relaxed)
        let fate = try await self.receiver.value
        // The sender's count is valid only if it was not interrupted.
        let sent = fate == .whole ? try await self.sender.value : (try? await self.sender.value) ?? 0
        self.socket.close()
        let received = self.traffic.received.load(ordering: .relaxed)
        if fate == .whole, sent != received { throw TestError("expected \(sent) bytes back, got \(received)") }
        return fate
    }
}

extension Collection<CountedStream> {
    /// Finishes each stream and returns the outcomes.
    func finish() async throws -> [CountedStream.Fate] {
        var fates: [CountedStream.Fate] = []
        for stream in self { fates.append(try await stream.finish()) }
        return fates
    }

    func goOn() async throws { for stream in self { try await stream.goesOn() } }
}

/// What the two threads of a stream share.
private final class CountedTraffic: Sendable {
    static let block = 2_048

    let sent = Atomic<Int>(0)
    let received = Atomic<Int>(0)
    let isEnding = Atomic<Bool>(false)
    /// The sender ended with FIN, not because of a reset.
    let hasFinished = Atomic<Bool>(false)
    /// The receiver has stopped, for any reason.
    let isOver = Atomic<Bool>(false)

    /// The expected bytes at an offset that is a multiple of 8: each word's index, mixed over all its bits.
    static func pattern(at offset: Int, count: Int) -> [UInt8] {
        (offset / 8..<(offset + count + 7) / 8).flatMap { word in
            withUnsafeBytes(of: (UInt64(word + 1) &* 0x9E37_79B9_7F4A_7C15).littleEndian) { Array($0) }
        }
    }

    /// Sends about 200 kB a second until it is stopped or reset; returns the bytes sent.
    func send(_ socket: PlainSocket) throws -> Int {
        var count = 0
        while !self.isEnding.load(ordering: .relaxed) {
            do {
                try socket.write(Self.pattern(at: count, count: Self.block))
            } catch let failure as SocketFailure where failure.code == ECONNRESET || failure.code == EPIPE {
                return count
            }
            count += Self.block
            self.sent.store(count, ordering: .relaxed)
            Thread.sleep(forTimeInterval: 0.01)
        }
        self.hasFinished.store(true, ordering: .sequentiallyConsistent)
        socket.finishWriting()
        return count
    }

    /// Compares the received bytes with the pattern until the stream ends.
    func receive(_ socket: PlainSocket) throws -> CountedStream.Fate {
        defer {
            self.isOver.store(true, ordering: .relaxed)
            // Otherwise the sender would run forever after a fault.
            socket.interrupt()
        }
        var buffer = [UInt8](repeating: 0, count: 4 * Self.block)
        var count = 0
        while true {
            switch try buffer.withUnsafeMutableBytes({ try socket.read(into: $0) }) {
            case .bytes(let more):
                let begin = count - count % 8
                let expected = Self.pattern(at: begin, count: count - begin + more).dropFirst(count - begin).prefix(more)
                guard buffer[..<more].elementsEqual(expected) else {
                    throw TestError("expected byte \(count) and the \(more - 1) after it as they were sent")
                }
                count += more
                self.received.store(count, ordering: .relaxed)
            case .end:
                if self.hasFinished.load(ordering: .sequentiallyConsistent) { return .whole }
                // The kernel reports a reset only once, and the sender may have consumed it.
                guard socket.isDead else {
                    throw TestError("expected no end before everything was sent, got one after \(count) bytes")
                }
                return .reset
            case .reset: return .reset
            }
        }
    }
}

extension PlainSocket {
    /// Whether the connection is gone in both directions, as after a reset.
    fileprivate var isDead: Bool {
        // tcp_info begins with the state (linux/tcp.h).
        var info = [UInt8](repeating: 0, count: 1)
        var length = socklen_t(info.count)
        return getsockopt(self.descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 && info[0] == UInt8(TCP_CLOSE)
    }
}
