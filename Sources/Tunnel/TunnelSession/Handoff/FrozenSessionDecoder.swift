import NIOCore
import TunnelWire

/// Assembles a frozen session from handoff records. Feed it every record of one session, in order. The result is not validated;
/// `Session(thawing:configuration:now:)` does that.
package struct FrozenSessionDecoder: Sendable {
    private var frozen: FrozenSession?
    /// The index of each stream in `frozen.streams`.
    private var indices: [StreamID: Int] = [:]
    private var queuedBytes: UInt64 = 0
    private let maximumStreams: Int

    package init() { self.init(maximumStreams: FrozenSession.maximumStreams) }

    init(maximumStreams: Int) { self.maximumStreams = maximumStreams }

    /// Whether more records of the current session are expected.
    package var isPending: Bool { self.frozen != nil }

    /// Takes one record of a kind in `HandoffKind.ofSession`. Returns the session with its last record, and is then ready for the
    /// next session. After an error the caller must skip the rest of that session.
    package mutating func take(_ record: HandoffRecord) throws(ThawError) -> FrozenSession? {
        do throws(WireError) {
            return try self.read(record)
        } catch {
            self = FrozenSessionDecoder(maximumStreams: self.maximumStreams)
            throw ThawError("its record of kind 0x\(record.kind) is invalid: \(error.detail)")
        }
    }

    private mutating func read(_ record: HandoffRecord) throws(WireError) -> FrozenSession? {
        var payload = record.payload
        if record.kind == .session {
            guard self.frozen == nil else { throw WireError(.unexpected, "it begins inside another session") }
            self.frozen = try FrozenSession(reading: &payload)
            return nil
        }
        // Keep this variable the only owner, so that appending does not copy the arrays.
        guard var frozen = self.frozen else { throw WireError(.unexpected, "it belongs to no session") }
        self.frozen = nil
        switch record.kind {
        case .replay: try frozen.replay.readFrames(&payload)
        case .control: try frozen.control.readFrames(&payload)
        case .streams: try self.readStreams(&payload, into: &frozen)
        case .queued: try self.readQueued(&payload, into: &frozen)
        case .sessionEnd:
            try self.checkNumbers(&payload, of: frozen)
            self = FrozenSessionDecoder(maximumStreams: self.maximumStreams)
            return frozen
        default: throw WireError(.unexpected, "it is not part of a session")
        }
        self.frozen = frozen
        return nil
    }

    private mutating func readStreams(_ payload: inout ByteBuffer, into frozen: inout FrozenSession) throws(WireError) {
        while payload.readableBytes > 0 {
            let length = Int(try payload.readWire(UInt16.self, "length of a stream"))
            guard var entry = payload.readSlice(length: length) else { throw WireError(.malformed, "a stream is truncated") }
            // Check the limit first: a few bytes of input take many more in memory.
            guard frozen.streams.count < self.maximumStreams else {
                throw WireError(.tooLong, "more than \(self.maximumStreams) streams")
            }
            let stream = try FrozenSession.Stream(reading: &entry)
            // Duplicate ids are rejected later, by the validation.
            self.indices[stream.id] = frozen.streams.count
            frozen.streams.append(stream)
        }
    }

    private mutating func readQueued(_ payload: inout ByteBuffer, into frozen: inout FrozenSession) throws(WireError) {
        while payload.readableBytes > 0 {
            let id = try payload.readWire(StreamID.self, "stream of queued bytes")
            let length = Int(try payload.readWire(UInt32.self, "length of queued bytes"))
            guard let index = self.indices[id] else { throw WireError(.unexpected, "bytes for unknown stream \(id)") }
            guard length > 0, let bytes = payload.readSlice(length: length) else {
                throw WireError(.malformed, "bytes of stream \(id) are truncated")
            }
            // Copied so that a few bytes do not pin the whole record, with headroom for a frame header.
            frozen.streams[index].queued.append(bytes.copied(headroom: Limits.frameHeader))
            self.queuedBytes += UInt64(length)
        }
    }

    private func checkNumbers(_ payload: inout ByteBuffer, of frozen: FrozenSession) throws(WireError) {
        let found = [frozen.replay.count, frozen.control.count, frozen.streams.count].map { UInt64($0) } + [self.queuedBytes]
        let names = ["unacknowledged frames", "control frames", "streams", "queued bytes"]
        for (count, name) in zip(found, names) {
            let wanted = try payload.readWire(UInt64.self, "a number")
            guard count == wanted else { throw WireError(.malformed, "expected \(wanted) \(name), found \(count)") }
        }
    }
}

extension Array where Element == ByteBuffer {
    /// Appends complete frames, each copied so that it does not pin the record.
    fileprivate mutating func readFrames(_ payload: inout ByteBuffer) throws(WireError) {
        while payload.readableBytes > 0 {
            guard let header = payload.frameHeader else { throw WireError(.malformed, "a frame's header is truncated") }
            guard let frame = payload.readSlice(length: Limits.frameHeader + header.length) else {
                throw WireError(.malformed, "a frame is truncated")
            }
            self.append(frame.copied())
        }
    }
}

extension FrozenSession {
    fileprivate init(reading payload: inout ByteBuffer) throws(WireError) {
        let side = try payload.readWire(UInt8.self, "side")
        guard side == 1 || side == 2 else { throw WireError(.malformed, "side \(side)") }
        let flags = FrozenSessionFlags(rawValue: try payload.readWire(UInt8.self, "flags"))
        self.side = side == 1 ? .dialer : .acceptor
        self.received = try payload.readWire(UInt64.self, "bytes received")
        self.sent = try payload.readWire(UInt64.self, "bytes sent")
        self.acknowledged = try payload.readWire(UInt64.self, "bytes acknowledged")
        self.nextStream = try payload.readWire(StreamID.self, "next stream")
        self.highestPeerStream = try payload.readWire(StreamID.self, "the peer's highest stream")
        self.isDraining = flags.contains(.isDraining)
        self.isPeerDraining = flags.contains(.isPeerDraining)
        self.isWindowUnsent = flags.contains(.isWindowUnsent)
        let announced = try payload.readWire(UInt64.self, "announced resume window")
        let own = try payload.readWire(UInt64.self, "own resume window")
        self.announcedWindow = flags.contains(.hasAnnouncedWindow) ? .nanoseconds(Int64(clamping: announced)) : nil
        self.ownWindow = flags.contains(.hasOwnWindow) ? .nanoseconds(Int64(clamping: own)) : nil
        self.resumes = Int(clamping: try payload.readWire(UInt64.self, "resumes"))
        self.replayedBytes = try payload.readWire(UInt64.self, "replayed bytes")
        self.incomplete = nil
        self.replay = []
        self.control = []
        self.streams = []
        let header = FrameHeader(packed: try payload.readWire(UInt64.self, "incomplete frame"))
        let missing = Int(try payload.readWire(UInt32.self, "missing length of the incomplete frame"))
        let length = Int(try payload.readWire(UInt32.self, "length of the incomplete frame"))
        guard flags.contains(.hasIncomplete) else { return }
        guard let gathered = payload.readSlice(length: length) else {
            throw WireError(.malformed, "an incomplete frame is truncated")
        }
        self.incomplete = IncompleteFrame(header: header, missing: missing, gathered: gathered.copied())
    }
}

extension FrozenSession.Stream {
    fileprivate init(reading entry: inout ByteBuffer) throws(WireError) {
        let id = try entry.readWire(StreamID.self, "stream id")
        let number = try entry.readWire(UInt8.self, "phase")
        guard let phase = FrozenSession.Phase(rawValue: number) else {
            throw WireError(.malformed, "phase \(number) of stream \(id)")
        }
        self.init(id: id, phase: phase)
        let flags = FrozenStreamFlags(rawValue: try entry.readWire(UInt8.self, "flags"))
        self.isLocalFinished = flags.contains(.isLocalFinished)
        self.isFinSent = flags.contains(.isFinSent)
        self.isRemoteFinished = flags.contains(.isRemoteFinished)
        self.sendCredit = Int(try entry.readWire(UInt32.self, "credit"))
        self.window = Int(try entry.readWire(UInt32.self, "window"))
        self.remaining = Int(try entry.readWire(UInt32.self, "rest of the window"))
        self.outstanding = Int(try entry.readWire(UInt32.self, "outstanding bytes"))
    }
}
