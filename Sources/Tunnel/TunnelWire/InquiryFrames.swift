import NIOCore

/// INQUIRY: a server asks a client for `gotunnelctl doctor`.
package struct InquiryFrame: WirePayload, Equatable {
    package static let frameType: FrameType = .inquiry

    package var id: UInt64
    /// JSON, which the session does not look into.
    package var body: ByteBuffer

    package init(id: UInt64, body: ByteBuffer) {
        self.id = id
        self.body = body
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.id)
        buffer.writeImmutableBuffer(self.body)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.id = try buffer.readWire(UInt64.self, "inquiry id")
        self.body = buffer
        buffer.moveReaderIndex(to: buffer.writerIndex)
    }
}

/// ANSWER: the client's reply to the INQUIRY with the same id. The two have the same fields.
package struct AnswerFrame: WirePayload, Equatable {
    package static let frameType: FrameType = .answer

    package var content: InquiryFrame

    package init(id: UInt64, body: ByteBuffer) { self.content = InquiryFrame(id: id, body: body) }

    package func write(into buffer: inout ByteBuffer) { self.content.write(into: &buffer) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) { self.content = try InquiryFrame(reading: &buffer) }
}
