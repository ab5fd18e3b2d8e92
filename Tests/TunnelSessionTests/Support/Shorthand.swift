import NIOCore
import Support
import TunnelWire

@testable import TunnelSession

extension Instant {
    static let start = Instant(nanoseconds: 0)
    static func ms(_ milliseconds: Int) -> Instant { .start + .milliseconds(milliseconds) }
}

extension ByteBuffer {
    static func zeros(_ count: Int) -> ByteBuffer { ByteBuffer(repeating: 0, count: count) }
    var bytes: [UInt8] { Array(self.readableBytesView) }
}

extension SessionEvent {
    /// A short description, for one-line comparisons.
    var label: String {
        switch self {
        case .open(let id, _): "open \(id)"
        case .accepted(let id): "accepted \(id)"
        case .opened(let id): "opened \(id)"
        case .refused(let id, let refusal): "refused \(id) \(refusal.code)"
        case .data(let id, let bytes): "data \(id) \(bytes.readableBytes)"
        case .datagram(let id, let bytes): "datagram \(id) \(bytes.readableBytes)"
        case .flowMove(let move): "\(move.edge) \(move.serial)"
        case .packet(let packet): "packet \(packet.payload.readableBytes)"
        case .finished(let id): "finished \(id)"
        case .reset(let id, let code): "reset \(id) \(code)"
        case .control(.goAway(let message)): message.isCalledOff ? "come back" : "go away"
        case .control: "control"
        case .closed(let close): "closed \(close.code)"
        }
    }
}

/// A short description of a frame: its type, its stream and, for DATA and DATAGRAM, its length.
func label(_ frame: ByteBuffer) -> String {
    let header = FrameHeader(packed: frame.getInteger(at: frame.readerIndex, as: UInt64.self) ?? 0)
    let names: [FrameType: String] = [
        .open: "OPEN", .accepted: "ACCEPTED", .opened: "OPENED", .refused: "REFUSED", .data: "DATA", .credit: "CREDIT",
        .fin: "FIN", .reset: "RESET", .register: "REGISTER", .goAway: "GOAWAY", .resumeWindow: "RESUME_WINDOW", .ack: "ACK",
        .ping: "PING", .pong: "PONG", .heartbeat: "HEARTBEAT", .datagram: "DATAGRAM",
        .packet: "PACKET",
    ]
    let name = header.type.flatMap { names[$0] } ?? "\(header.code)"
    if header.type == .data || header.type == .datagram { return "\(name) \(header.stream) \(header.length)" }
    return header.stream == 0 ? name : "\(name) \(header.stream)"
}

extension Open {
    static let test = Open(destination: .service("apiserver"), source: "127.0.0.1:1")
}

extension Session {
    /// A session on its first link, with the first PING already sent.
    static func attached(
        _ side: SessionSide, now: Instant = .start, _ change: (inout SessionConfiguration) -> Void = { _ in }
    ) throws(WireError) -> Session {
        var configuration = SessionConfiguration()
        // Most tests send without acknowledging.
        configuration.isLowLatency = false
        change(&configuration)
        var session = Session(side: side, configuration: configuration, now: now)
        try session.attach(peerReceived: 0, now: now)
        _ = session.nextWrite(now: now)
        return session
    }

    /// All frames that are ready, in order.
    mutating func frames(now: Instant = .start, most: Int = .max) -> [ByteBuffer] {
        var frames: [ByteBuffer] = []
        while frames.count < most, let frame = self.nextWrite(now: now) { frames.append(frame) }
        return frames
    }

    /// The labels of those frames.
    mutating func labels(now: Instant = .start, most: Int = .max) -> [String] { self.frames(now: now, most: most).map(label) }

    /// Feeds frames and returns the labels of the resulting events.
    @discardableResult
    mutating func take(_ frames: [ByteBuffer], now: Instant = .start) throws(WireError) -> [String] {
        var events: [String] = []
        for frame in frames {
            self.feed(frame, now: now)
            while let event = try self.nextEvent(now: now) { events.append(event.label) }
        }
        return events
    }

    @discardableResult
    mutating func take(_ frames: ByteBuffer..., now: Instant = .start) throws(WireError) -> [String] {
        try self.take(frames, now: now)
    }

    /// All streams that want a read.
    mutating func allWantingRead() -> [StreamID] {
        var ids: [StreamID] = []
        while let id = self.nextWantingRead() { ids.append(id) }
        return ids
    }
}

/// Frames that a peer might send, valid or not.
enum Peer {
    static func open(_ id: StreamID) -> ByteBuffer { Open.test.frame(stream: id) }
    static func accepted(_ id: StreamID) -> ByteBuffer { StreamFrames.empty(.accepted, stream: id) }
    static func opened(_ id: StreamID) -> ByteBuffer { StreamFrames.empty(.opened, stream: id) }
    static func fin(_ id: StreamID) -> ByteBuffer { StreamFrames.empty(.fin, stream: id) }
    static func reset(_ id: StreamID) -> ByteBuffer { Reset(.connectionReset).frame(stream: id) }
    static func refused(_ id: StreamID) -> ByteBuffer { Refusal(.timedOut, "").frame(stream: id) }
    static func credit(_ id: StreamID, _ bytes: UInt32) -> ByteBuffer { StreamFrames.credit(bytes, stream: id) }

    static func data(_ id: StreamID, _ count: Int) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeInteger(FrameHeader(stream: id, type: .data, length: count).packed)
        buffer.writeRepeatingByte(7, count: count)
        return buffer
    }
}

/// A dialer and an acceptor on a zero-latency link that never breaks by itself.
struct Couple {
    var dialer: Session
    var acceptor: Session
    var now = Instant.start
    /// The sessions' events since the last call of `exchange`.
    private(set) var dialerEvents: [String] = []
    private(set) var acceptorEvents: [String] = []

    init(_ change: (inout SessionConfiguration) -> Void = { _ in }) throws(WireError) {
        self.dialer = try .attached(.dialer, change)
        self.acceptor = try .attached(.acceptor, change)
    }

    /// Delivers frames in both directions until none are left.
    mutating func exchange() throws(WireError) {
        self.dialerEvents = []
        self.acceptorEvents = []
        while true {
            let up = self.dialer.frames(now: self.now)
            self.acceptorEvents += try self.acceptor.take(up, now: self.now)
            let down = self.acceptor.frames(now: self.now)
            self.dialerEvents += try self.dialer.take(down, now: self.now)
            if up.isEmpty, down.isEmpty { return }
        }
    }

    /// Advances the clock and delivers what becomes due, mainly acknowledgements.
    mutating func pass(_ milliseconds: Int) throws(WireError) {
        self.now = self.now + .milliseconds(milliseconds)
        try self.exchange()
    }

    /// Cuts the link, attaches a new one and exchanges frames.
    mutating func resume() throws(WireError) {
        self.dialer.detach(now: self.now)
        let dialerReceived = self.dialer.received
        self.acceptor.detach(now: self.now)
        let acceptorReceived = self.acceptor.received
        try self.acceptor.attach(peerReceived: dialerReceived, now: self.now)
        try self.dialer.attach(peerReceived: acceptorReceived, now: self.now)
    }

    /// Opens a stream from the dialer and completes the opening at both ends.
    mutating func openStream() throws -> StreamID {
        let id = try self.dialer.open(.test)
        try self.exchange()
        self.acceptor.opened(id)
        try self.exchange()
        return id
    }
}

/// The kind of wire error that the operation throws; nil if it succeeds.
func violation(_ operation: () throws -> Void) -> WireError.Kind? {
    do {
        try operation()
        return nil
    } catch {
        return (error as? WireError)?.kind
    }
}
