import CNetlink

/// A netlink(7) message: a header that is specific to its type, and then attributes.
package struct NetlinkMessage {
    package var type: UInt16
    package var flags: CInt
    package var header: [UInt8]
    var attributes: [NetlinkAttribute]

    static let headerLength = MemoryLayout<nlmsghdr>.size

    package init(type: UInt16, flags: CInt = 0, header: [UInt8], attributes: [NetlinkAttribute] = []) {
        self.type = type
        self.flags = flags
        self.header = header
        self.attributes = attributes
    }

    func encoded(sequence: Int = 0) -> [UInt8] {
        let body = self.header + self.attributes.flatMap(\.bytes)
        let length = UInt32(Self.headerLength + body.count)
        let flags = UInt16(self.flags | NLM_F_REQUEST)
        let header = nlmsghdr(
            nlmsg_len: length, nlmsg_type: self.type, nlmsg_flags: flags, nlmsg_seq: UInt32(sequence), nlmsg_pid: 0)
        return withUnsafeBytes(of: header) { [UInt8]($0) } + body
    }
}

package struct NetlinkAttribute: Equatable, Sendable {
    /// The encoded attribute, including its header and padding.
    package let bytes: [UInt8]

    package init(_ type: Int, _ payload: [UInt8]) {
        let header = nlattr(nla_len: UInt16(4 + payload.count), nla_type: UInt16(type))
        self.bytes = withUnsafeBytes(of: header) { [UInt8]($0) } + payload.padded
    }

    package init(_ type: some RawRepresentable<UInt32>, _ payload: [UInt8]) { self.init(Int(type.rawValue), payload) }

    /// The attributes must not exceed 64 KiB.
    package init(_ type: Int, nesting attributes: [NetlinkAttribute]) {
        self.init(type | Int(NLA_F_NESTED), attributes.flatMap(\.bytes))
    }

    package init(_ type: some RawRepresentable<UInt32>, nesting attributes: [NetlinkAttribute]) {
        self.init(Int(type.rawValue), nesting: attributes)
    }
}

/// The attributes of a received message, by type.
package struct NetlinkAttributes {
    private var payloads: [Int: ArraySlice<UInt8>] = [:]

    package init(_ bytes: ArraySlice<UInt8>?) {
        for record in Self.records(in: bytes ?? []) {
            self.payloads[Int(record.dropFirst(2).integer(UInt16.self) & 0x3fff)] = record.dropFirst(4)
        }
    }

    package subscript(type: Int) -> ArraySlice<UInt8>? { self.payloads[type] }

    package subscript(type: some RawRepresentable<UInt32>) -> ArraySlice<UInt8>? { self.payloads[Int(type.rawValue)] }

    /// Splits a list of records that begin with their 16-bit length and are aligned to 4 bytes.
    package static func records(in bytes: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var rest = bytes
        var records = [ArraySlice<UInt8>]()
        while case let length = Int(rest.integer(UInt16.self)), length >= 4, length <= rest.count {
            records.append(rest.prefix(length))
            rest = rest.dropFirst((length + 3) & ~3)
        }
        return records
    }
}

extension [UInt8] {
    package static func host(_ value: some FixedWidthInteger) -> [UInt8] { Swift.withUnsafeBytes(of: value) { Array($0) } }

    /// 32 bits in network byte order, as netfilter has all its numbers.
    package static func network(_ value: some BinaryInteger) -> [UInt8] { .host(UInt32(truncatingIfNeeded: value).bigEndian) }

    package static func network(_ value: some RawRepresentable<UInt32>) -> [UInt8] { .network(value.rawValue) }

    package static func port(_ port: Int) -> [UInt8] { .host(UInt16(port).bigEndian) }

    package static func text(_ text: String) -> [UInt8] { Array(text.utf8) + [0] }

    var padded: [UInt8] { self + [UInt8](repeating: 0, count: -self.count & 3) }
}

extension ArraySlice<UInt8> {
    /// The first bytes, in host byte order; 0 if there are too few.
    func integer<Value: FixedWidthInteger & BitwiseCopyable>(_ type: Value.Type) -> Value {
        self.count < MemoryLayout<Value>.size ? 0 : self.withUnsafeBytes { $0.loadUnaligned(as: type) }
    }

    package var text: String { String(decoding: self.prefix { $0 != 0 }, as: UTF8.self) }
}
