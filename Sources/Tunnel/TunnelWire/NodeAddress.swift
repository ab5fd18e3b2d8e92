import Addresses
import NIOCore

/// The IPv4 address by which the node network knows a machine, in both families. A number, because every packet looks it up.
package struct NodeAddress: Hashable, Comparable, Sendable, ExpressibleByIntegerLiteral, CustomStringConvertible {
    package let number: UInt32

    package init(_ number: UInt32) { self.number = number }

    package init(integerLiteral number: UInt32) { self.number = number }

    package static func < (left: Self, right: Self) -> Bool { left.number < right.number }

    package var ip: IPAddress { IPAddress(ipv4: self.number) }
    package var description: String { self.ip.description }

    /// The IPv6 address of the worker that has it.
    package var uniqueLocal: IPv6Address {
        IPv6Address(high: IPv6Address.workersPrefix, low: UInt64(self.number))
    }
}

/// An IPv6 address as two numbers.
package struct IPv6Address: Hashable, Sendable {
    /// A unique local prefix, chosen at random (RFC 4193). 32 zero bits and the node address follow it.
    fileprivate static let workersPrefix: UInt64 = 0xFD6B_3E91_C427_0000
    /// The addresses of all workers.
    package static let workers = CIDR(around: NodeAddress(0).uniqueLocal.ip, length: 96)

    let high: UInt64
    let low: UInt64

    /// Nil for IPv4.
    package init?(_ address: IPAddress) {
        guard address.isIPv6 else { return nil }
        self.high = address.bytes[..<8].reduce(0) { $0 << 8 | UInt64($1) }
        self.low = address.bytes[8...].reduce(0) { $0 << 8 | UInt64($1) }
    }

    init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    package var ip: IPAddress {
        IPAddress(packed: [self.high, self.low].flatMap { withUnsafeBytes(of: $0.bigEndian, Array.init) }) ?? .any
    }

    /// The inverse of ``NodeAddress/uniqueLocal``.
    package var worker: NodeAddress? {
        self.high == Self.workersPrefix ? UInt32(exactly: self.low).map { NodeAddress($0) } : nil
    }

    /// The sum of the address's four 32-bit words, as for a checksum.
    var sum: Int {
        // As one expression, this exceeds the limits of Swift 6.2's type checker.
        let upper: UInt64 = self.high >> 32 + self.high & 0xffff_ffff
        let lower: UInt64 = self.low >> 32 + self.low & 0xffff_ffff
        return Int(upper + lower)
    }
}

extension IPAddress {
    /// Nil for IPv6.
    package var node: NodeAddress? { self.ipv4.map { NodeAddress($0) } }
}

extension ByteBuffer {
    package mutating func writeWire(_ address: NodeAddress) { self.writeInteger(address.number) }

    mutating func writeWire(_ address: IPv6Address) { self.writeMultipleIntegers(address.high, address.low) }

    package mutating func readNodeAddress(_ what: StaticString) throws(WireError) -> NodeAddress {
        NodeAddress(try self.readWire(UInt32.self, what))
    }

    mutating func readIPv6Address(_ what: StaticString) throws(WireError) -> IPv6Address {
        IPv6Address(high: try self.readWire(UInt64.self, what), low: try self.readWire(UInt64.self, what))
    }
}
