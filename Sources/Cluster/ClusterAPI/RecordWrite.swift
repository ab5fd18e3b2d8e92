import NIOCore
import TunnelWire

package enum RecordLimits {
    /// Bytes of a key, which is printable ASCII.
    package static let key = 300
    /// Bytes of a value.
    package static let value = 512
    /// Writes in one transaction.
    package static let transaction = 32
    /// Bytes of all keys and values together, which must fit one message between peers.
    package static let total = 4 << 20

    package static func isValid(key: String) -> Bool {
        (1...Self.key).contains(key.utf8.count) && key.utf8.allSatisfy { (0x21...0x7E).contains($0) }
    }
}

/// One part of an atomic compare-and-swap. Nil stands for no record. With `value` equal to `expected` it only compares.
package struct RecordWrite: Equatable, Sendable {
    package var key: String
    package var expected: [UInt8]?
    package var value: [UInt8]?

    package init(key: String, expected: [UInt8]?, value: [UInt8]?) {
        self.key = key
        self.expected = expected
        self.value = value
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeRecordKey(self.key)
        buffer.writeRecordValue(self.expected)
        buffer.writeRecordValue(self.value)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.init(key: try buffer.readRecordKey(), expected: try buffer.readRecordValue(), value: try buffer.readRecordValue())
    }
}

extension ByteBuffer {
    private static let noValue = UInt16.max

    package mutating func writeRecordKey(_ key: String) {
        self.writeInteger(UInt16(clamping: key.utf8.count))
        self.writeString(key)
    }

    package mutating func readRecordKey() throws(WireError) -> String {
        let bytes = try self.readWireBytes(Int(try self.readWire(UInt16.self, "record key")), "record key")
        let key = String(decoding: bytes, as: UTF8.self)
        guard RecordLimits.isValid(key: key) else { throw WireError(.malformed, "invalid record key") }
        return key
    }

    package mutating func writeRecordValue(_ value: [UInt8]?) {
        self.writeInteger(value.map { UInt16(clamping: $0.count) } ?? Self.noValue)
        self.writeBytes(value ?? [])
    }

    package mutating func readRecordValue() throws(WireError) -> [UInt8]? {
        let length = try self.readWire(UInt16.self, "record value")
        if length == Self.noValue { return nil }
        guard length <= RecordLimits.value else { throw WireError(.tooLong, "a record of \(length) bytes") }
        return try self.readWireBytes(Int(length), "record value")
    }
}
