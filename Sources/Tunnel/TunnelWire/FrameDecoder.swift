import NIOCore

package enum DecodedFrame: Equatable, Sendable {
    /// A piece of a DATA payload as it arrived; DATA is never reassembled. `bytes` is never empty.
    case data(stream: StreamID, bytes: ByteBuffer)
    /// Any other frame, whole.
    case frame(FrameHeader, payload: ByteBuffer)
}

/// Decodes the bytes of successive links into frames.
///
/// The decoder outlives links: if one breaks inside a sequenced frame, the received part is kept and the next link starts with
/// the rest. `received` counts the bytes of sequenced frames, headers included. A header counts once it is complete, because only
/// then is it known to be sequenced.
package struct FrameDecoder: Sendable {
    /// Bytes of sequenced frames decoded so far, over all links.
    package private(set) var received: UInt64 = 0

    private var input = ByteBuffer()
    private var current: FrameHeader?
    private var missing = 0
    private var gathered = ByteBuffer()

    private let isHandshake: Bool

    /// - Parameter isHandshake: accept only handshake frames, so that an unauthenticated peer can neither make this end buffer
    ///   more than a HELLO nor send skippable frames for ever.
    package init(isHandshake: Bool = false) { self.isHandshake = isHandshake }

    /// Passes in bytes from the link. `next()` must have returned nil before.
    package mutating func feed(_ bytes: ByteBuffer) {
        if self.input.readableBytes == 0 {
            self.input = bytes
        } else {
            var bytes = bytes
            self.input.writeBuffer(&bytes)
        }
    }

    /// The next frame or piece of data, nil when more bytes are needed.
    package mutating func next() throws(WireError) -> DecodedFrame? {
        while true {
            guard let header = self.current else {
                guard try self.readHeader() else { return nil }
                continue
            }
            if header.type == .data, self.missing > 0 {
                return self.readData(header)
            }
            guard self.gatherPayload(header) else { return nil }
            self.current = nil
            if header.type == .data || header.type == nil { continue }  // the end of a DATA frame; a type to skip
            let payload = self.gathered
            self.gathered = ByteBuffer()
            return .frame(header, payload: payload)
        }
    }

    /// Discards what cannot continue on the next link. Undecoded input was never counted, so the peer replays it.
    package mutating func linkLost() {
        self.input = ByteBuffer()
        if let header = self.current, !header.isSequenced {
            self.current = nil
            self.missing = 0
            self.gathered = ByteBuffer()
        }
    }

    /// Bytes not yet decoded, for the code that takes over after a handshake.
    package mutating func takeUnread() -> ByteBuffer {
        defer { self.input = ByteBuffer() }
        return self.input
    }

    /// Buffered bytes of an incomplete frame.
    package var heldBytes: Int { self.gathered.readableBytes + self.input.readableBytes }

    private mutating func readHeader() throws(WireError) -> Bool {
        guard let packed = self.input.readInteger(as: UInt64.self) else {
            // Copy a partial header, so that it does not pin the buffer it arrived in.
            if self.input.readableBytes == 0 { self.input = ByteBuffer() } else { self.input = self.input.copied() }
            return false
        }
        let header = FrameHeader(packed: packed)
        try header.check()
        guard !self.isHandshake || header.type?.belongsToHandshake == true else {
            throw WireError(.unexpected, "frame type \(header.code) in the handshake")
        }
        self.current = header
        self.missing = header.length
        if header.isSequenced { self.received += UInt64(Limits.frameHeader) }
        return true
    }

    private mutating func readData(_ header: FrameHeader) -> DecodedFrame? {
        let length = min(self.missing, self.input.readableBytes)
        guard length > 0, let bytes = self.input.readSlice(length: length) else {
            self.input = ByteBuffer()
            return nil
        }
        self.missing -= length
        self.received += UInt64(length)
        return .data(stream: header.stream, bytes: bytes)
    }

    /// Collects the payload of a frame that is not DATA. True when it is complete.
    private mutating func gatherPayload(_ header: FrameHeader) -> Bool {
        let length = min(self.missing, self.input.readableBytes)
        if length > 0, var bytes = self.input.readSlice(length: length) {
            self.missing -= length
            if header.isSequenced { self.received += UInt64(length) }
            if header.type != nil {
                if self.gathered.readableBytes == 0, self.missing == 0 {
                    self.gathered = bytes
                } else {
                    // Growing by doubling would copy a large packet several times.
                    if header.type == .packet { self.gathered.reserveCapacity(header.length) }
                    self.gathered.writeBuffer(&bytes)
                }
            }
        }
        if self.missing > 0 { self.input = ByteBuffer() }
        return self.missing == 0
    }
}

extension FrameDecoder {
    /// Restores a frozen decoder. `incomplete` must have no fault.
    package init(received: UInt64, incomplete: IncompleteFrame?) {
        self.init()
        self.received = received
        self.current = incomplete?.header
        self.missing = incomplete?.missing ?? 0
        self.gathered = incomplete?.gathered ?? ByteBuffer()
    }

    /// The partly received sequenced frame, which together with `received` restores this decoder. It excludes undecoded input,
    /// which was never counted.
    package var incomplete: IncompleteFrame? {
        guard let header = self.current, header.isSequenced, self.missing > 0 else { return nil }
        var shown = header
        if header.type == nil { shown.code = IncompleteFrame.skippedCode }
        return IncompleteFrame(header: shown, missing: self.missing, gathered: self.gathered)
    }
}

extension ByteBuffer {
    /// A copy of the readable bytes in storage that is just large enough.
    package func copied(headroom: Int = 0) -> ByteBuffer {
        var copy = ByteBufferAllocator().buffer(capacity: headroom + self.readableBytes)
        copy.reserveHeadroom(headroom)
        copy.writeImmutableBuffer(self)
        return copy
    }

    /// Reserves `bytes` at the front. The buffer must be empty and at least that large.
    package mutating func reserveHeadroom(_ bytes: Int) {
        self.moveWriterIndex(to: bytes)
        self.moveReaderIndex(to: bytes)
    }
}
