import NIOCore

/// The fields of a TLS ClientHello (RFC 8446, 4.1.2) that decide where a link is served.
///
/// Nothing is validated here. A ClientHello that cannot be parsed yields neither field, and the TLS library then rejects it.
package struct ClientHello: Equatable, Sendable {
    /// A decision needs no more than one record with its header.
    package static let maximumLength = 5 + 16_384

    private static let handshakeRecord: UInt8 = 22
    private static let messageType: UInt8 = 1
    private static let serverNameExtension: UInt16 = 0
    private static let protocolsExtension: UInt16 = 16

    /// SNI (RFC 6066).
    package var serverName: String?
    /// Carried in ALPN (RFC 7301).
    package var hint: LinkHint?

    package init(serverName: String? = nil, hint: LinkHint? = nil) {
        self.serverName = serverName
        self.hint = hint
    }

    /// Reads the first bytes of a connection; nil until its first record is complete.
    package init?(peeking bytes: ByteBuffer) {
        var bytes = bytes
        guard let (type, _, length) = bytes.readMultipleIntegers(as: (UInt8, UInt16, UInt16).self) else { return nil }
        guard type == Self.handshakeRecord, 5 + Int(length) <= Self.maximumLength else { return }
        guard let record = bytes.readSlice(length: Int(length)) else { return nil }
        guard var extensions = Self.extensions(in: record) else { return }
        while let type = extensions.readInteger(as: UInt16.self), var body = extensions.readVector(UInt16.self) {
            if type == Self.serverNameExtension { self.serverName = body.readVector(UInt16.self).flatMap(Self.hostName) }
            if type == Self.protocolsExtension { self.hint = body.readVector(UInt16.self).flatMap(Self.hint) }
        }
    }

    private static func extensions(in record: ByteBuffer) -> ByteBuffer? {
        var record = record
        // After the type: the length, version and random; the session id; the cipher suites; the compression methods.
        guard record.readInteger(as: UInt8.self) == Self.messageType, record.readSlice(length: 3 + 2 + 32) != nil,
            record.readVector(UInt8.self) != nil, record.readVector(UInt16.self) != nil, record.readVector(UInt8.self) != nil
        else { return nil }
        return record.readVector(UInt16.self)
    }

    private static func hostName(in list: ByteBuffer) -> String? {
        var list = list
        guard list.readInteger(as: UInt8.self) == 0 else { return nil }
        return list.readVector(UInt16.self).map { String(buffer: $0) }
    }

    private static func hint(in list: ByteBuffer) -> LinkHint? {
        var list = list
        while let name = list.readVector(UInt8.self) {
            if let hint = LinkHint(protocolName: String(buffer: name)) { return hint }
        }
        return nil
    }
}

extension ByteBuffer {
    /// Bytes that are preceded by their length.
    fileprivate mutating func readVector<Length: FixedWidthInteger>(_ length: Length.Type) -> ByteBuffer? {
        self.readLengthPrefixedSlice(as: length)
    }
}
