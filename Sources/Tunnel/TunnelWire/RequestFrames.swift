import NIOCore

/// REQUEST: what the dialer of a request link asks for.
package struct LinkRequest: WirePayload, Equatable {
    package static let frameType = FrameType.request

    package enum Kind: UInt8, Sendable {
        /// The response is the server's clock and then the request's body.
        case probe = 1
        /// Exchanges the link's invitation for the credential in the body.
        case join = 2
        /// Revokes the link's credential.
        case leave = 3
        /// Between servers, authenticated by their own keys: asks for the rotated cluster secret.
        case getSecrets = 4
        /// Between servers, authenticated like `getSecrets`: the body is one step of a rotation.
        case putSecrets = 5
        /// Asks for the sessions that the link's name has in the cluster.
        case listSessions = 6
        /// With a server's credential: asks for the name of the leader. The response is empty while there is none.
        case getLeader = 7
        /// With a server's credential: the body and the response each say where a server's state comes from.
        case compareTimelines = 8
        /// Asks the server to connect to the kubelet's port of the link's worker, through the node network.
        /// The body may have a u32 for the connection's initial sequence number.
        case callBack = 9
        /// With a server's credential: an inquiry about this server, or about one of its clients.
        case inquire = 10
        /// Asks the server to have an overlay's packets sent between the link's worker and the other Nodes.
        case tryOverlay = 11
        /// The link's worker has passed its trial, so its Node gives up its own way to the cluster once it has the node address.
        case passTrial = 12
    }

    /// Bytes of a body, in either direction.
    package static let bodyLimit = 60 << 10

    package var kind: Kind
    package var body: ByteBuffer

    package init(_ kind: Kind, body: ByteBuffer = ByteBuffer()) {
        self.kind = kind
        self.body = body
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.kind.rawValue)
        buffer.writeImmutableBuffer(self.body)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let code = try buffer.readWire(UInt8.self, "kind of request")
        guard let kind = Kind(rawValue: code) else { throw WireError(.malformed, "unknown kind of request \(code)") }
        guard buffer.readableBytes <= Self.bodyLimit else {
            throw WireError(.tooLong, "a request of \(buffer.readableBytes) bytes")
        }
        self.init(kind, body: buffer)
        buffer.moveReaderIndex(to: buffer.writerIndex)
    }
}

/// RESPONSE: the result of a REQUEST that succeeded. One that fails is answered with CLOSE.
package struct LinkResponse: WirePayload, Equatable {
    package static let frameType = FrameType.response

    package var body: ByteBuffer

    package init(body: ByteBuffer = ByteBuffer()) { self.body = body }

    package func write(into buffer: inout ByteBuffer) { buffer.writeImmutableBuffer(self.body) }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.body = buffer
        buffer.moveReaderIndex(to: buffer.writerIndex)
    }
}
