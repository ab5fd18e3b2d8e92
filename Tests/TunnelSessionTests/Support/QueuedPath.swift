import DequeModule
import NIOCore
import Support
import TunnelWire

@testable import TunnelSession

/// Two sessions on a path that takes any amount at once and queues it, as a proxy does. Advances in steps of 2 ms.
struct QueuedPath {
    struct Direction {
        /// In bytes per second.
        var rate: Double
        var delay: Duration
        /// Whether its sender always has data.
        var isBusy = false
        /// Whether its sender has more packets than the path can take.
        var isFlooded = false
        fileprivate var freeAt = Instant.start
        fileprivate var frames: Deque<(arrival: Instant, frame: ByteBuffer)> = []
        fileprivate var delivered = 0
        fileprivate var longestWait = Duration.zero
    }

    /// The dialer and its direction first.
    var sessions: [Session]
    var directions: [Direction]
    private let stream: StreamID
    private var now = Instant.start

    private static let block = ByteBuffer.zeros(Limits.largestData)

    /// The dialer uploads.
    init(megabits: Double, roundTrip: Int, _ change: (inout SessionConfiguration) -> Void = { _ in }) throws {
        var couple = try Couple {
            $0.isLowLatency = true
            change(&$0)
        }
        self.stream = try couple.openStream()
        self.directions = [true, false].map {
            Direction(rate: megabits * 125_000, delay: .milliseconds(roundTrip) / 2, isBusy: $0)
        }
        // A new link, so that the first round trips are measured on this path.
        try couple.resume()
        self.sessions = [couple.dialer, couple.acceptor]
    }

    /// Returns for each direction the share of its rate that data got, and the longest wait in its queue.
    @discardableResult
    mutating func run(seconds: Int) throws -> [(share: Double, wait: Duration)] {
        for side in 0..<2 { (self.directions[side].delivered, self.directions[side].longestWait) = (0, .zero) }
        for _ in 0..<seconds * 500 {
            self.now = self.now + .milliseconds(2)
            for side in 0..<2 {
                try self.deliver(from: 1 - side)
                self.send(from: side)
            }
        }
        return self.directions.map { (Double($0.delivered) / $0.rate / Double(seconds), $0.longestWait) }
    }

    private mutating func send(from side: Int) {
        self.sessions[side].longestFrame = self.sessions[side].isPathNarrow() ? 16_376 : Limits.largestData
        if self.directions[side].isFlooded {
            for _ in 0...Int(self.directions[side].rate) / 300_000 {
                self.sessions[side].sendPacket(.udp(length: 1_400), now: self.now)
            }
        }
        while true {
            if self.directions[side].isBusy, self.sessions[side].streams[self.stream]?.outbound.isEmpty == true {
                self.sessions[side].send(self.stream, Self.block)
            }
            guard let frame = self.sessions[side].nextWrite(now: self.now) else { return }
            let start = max(self.now, self.directions[side].freeAt)
            let end = start + .seconds(Double(frame.readableBytes) / self.directions[side].rate)
            self.directions[side].freeAt = end
            self.directions[side].longestWait = max(self.directions[side].longestWait, start - self.now)
            self.directions[side].frames.append((end + self.directions[side].delay, frame))
        }
    }

    private mutating func deliver(from side: Int) throws {
        while let (arrival, frame) = self.directions[side].frames.first, arrival <= self.now {
            self.directions[side].frames.removeFirst()
            self.sessions[1 - side].feed(frame, now: self.now)
            while let event = try self.sessions[1 - side].nextEvent(now: self.now) {
                if case .packet(let packet) = event { self.directions[side].delivered += packet.payload.readableBytes }
                guard case .data(let id, let bytes) = event else { continue }
                self.directions[side].delivered += bytes.readableBytes
                self.sessions[1 - side].consumed(id, bytes.readableBytes)
            }
        }
    }
}
