import Glibc

/// An IPv4 or IPv6 address, without a zone.
package struct IPAddress: Sendable, Hashable, CustomStringConvertible {
    /// 4 or 16 bytes, in network order.
    package let bytes: [UInt8]

    /// The address of a text such as `10.0.0.1` or `fd00::1` (RFC 4291), or nil.
    package init?(_ text: String) {
        guard text.utf8.count <= 45 else { return nil }
        var v4 = in_addr()
        var v6 = in6_addr()
        if inet_pton(AF_INET, text, &v4) == 1 {
            bytes = withUnsafeBytes(of: &v4) { Array($0) }
        } else if inet_pton(AF_INET6, text, &v6) == 1 {
            bytes = withUnsafeBytes(of: &v6) { Array($0) }
        } else {
            return nil
        }
    }

    fileprivate init(bytes: [UInt8]) {
        self.bytes = bytes
    }

    /// Nil unless there are 4 or 16 bytes.
    package init?(packed bytes: some Collection<UInt8>) {
        guard bytes.count == 4 || bytes.count == 16 else { return nil }
        self.bytes = Array(bytes)
    }

    /// 127.0.0.1, where mapped ports listen unless the configuration says otherwise.
    package static let loopback = IPAddress(bytes: [127, 0, 0, 1])

    /// 0.0.0.0: every address of the machine.
    package static let any = IPAddress(bytes: [0, 0, 0, 0])

    package init(ipv4 number: UInt32) { bytes = withUnsafeBytes(of: number.bigEndian) { Array($0) } }

    /// An IPv4 address as a number; nil for IPv6.
    package var ipv4: UInt32? { isIPv6 ? nil : bytes.reduce(0) { $0 << 8 | UInt32($1) } }

    /// Whether it has 16 bytes.
    package var isIPv6: Bool { bytes.count == 16 }

    /// 0.0.0.0 or ::.
    package var isAny: Bool { bytes.allSatisfy { $0 == 0 } }

    /// Whether it is in one of the IPv4 ranges of RFC 1918.
    package var isPrivate: Bool { !isIPv6 && CIDR.privateRanges.contains { $0.contains(self) } }

    /// Whether the internet can route it.
    package var isPublic: Bool { isRoutable && !CIDR.nonPublic.contains { $0.contains(self) } }

    package var isPublicIPv4: Bool { !isIPv6 && isPublic }

    /// Whether it is in fc00::/7, IPv6's counterpart of those (RFC 4193).
    package var isUniqueLocal: Bool { isIPv6 && bytes[0] & 0xfe == 0xfc }

    /// 127.0.0.0/8 or ::1.
    package var isLoopback: Bool { isIPv6 ? bytes.dropLast().allSatisfy { $0 == 0 } && bytes.last == 1 : bytes.first == 127 }

    /// The IPv4 address of an IPv4-mapped one such as `::ffff:10.0.0.1`, which the kernel dials as IPv4; any other as it is.
    package var unmapped: IPAddress {
        bytes.starts(with: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]) ? IPAddress(bytes: Array(bytes.suffix(4))) : self
    }

    /// Whether it can stand for one other machine: not unspecified, loopback, link-local, multicast or broadcast.
    package var isRoutable: Bool {
        let address = unmapped
        let first = address.bytes[0]
        let second = address.bytes[1]
        if address.isAny || address.isLoopback { return false }
        if address.isIPv6 { return first != 0xff && !(first == 0xfe && second & 0xc0 == 0x80) }
        return first != 0 && !(224...239).contains(first) && !(first == 169 && second == 254)
            && !address.bytes.allSatisfy { $0 == 0xff }
    }

    /// The canonical text (RFC 5952).
    package var description: String {
        var text = [CChar](repeating: 0, count: 64)
        let family = isIPv6 ? AF_INET6 : AF_INET
        guard bytes.withUnsafeBytes({ inet_ntop(family, $0.baseAddress, &text, socklen_t(text.count)) }) != nil else {
            return "?"
        }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// The first `length` bits, the others cleared.
    package func masked(to length: Int) -> IPAddress {
        IPAddress(
            bytes: bytes.enumerated().map { index, byte in
                let bits = min(8, max(0, length - index * 8))
                return bits == 0 ? 0 : byte & (0xff << UInt8(8 - bits))
            })
    }
}

/// A range of addresses such as `10.244.0.0/16` (RFC 4632).
package struct CIDR: Sendable, Hashable, CustomStringConvertible {
    /// The first address of the range; all bits after `length` are zero.
    package let network: IPAddress
    /// The number of leading bits that all addresses of the range share.
    package let length: Int

    /// The range of a text such as `10.244.0.0/16`; nil if it is malformed, or if bits after the length are set.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = IPAddress(String(parts[0])), let length = Int(parts[1]),
            String(length) == parts[1], (0...address.bytes.count * 8).contains(length), address.masked(to: length) == address
        else { return nil }
        network = address
        self.length = length
    }

    /// The range of the first `length` bits of an address.
    package init(around address: IPAddress, length: Int) {
        self.length = min(length, address.bytes.count * 8)
        network = address.masked(to: self.length)
    }

    /// The range of one address.
    package init(_ address: IPAddress) { self.init(around: address, length: 128) }

    /// The address after the network's, which CNI plugins give to the gateway; the only one if there is no other.
    package var firstHost: IPAddress {
        var bytes = network.bytes
        if length < bytes.count * 8 { bytes[bytes.count - 1] |= 1 }
        return IPAddress(bytes: bytes)
    }

    /// Whether all of another range lies within.
    package func contains(_ other: CIDR) -> Bool { other.length >= length && contains(other.network) }

    package func overlaps(_ other: CIDR) -> Bool { contains(other) || other.contains(self) }

    /// The addresses that are in none of `others`, as the fewest ranges, in ascending order.
    package func subtracting(_ others: [CIDR]) -> [CIDR] {
        let overlapping = others.filter(overlaps)
        guard !overlapping.isEmpty else { return [self] }
        guard !overlapping.contains(where: { $0.contains(self) }) else { return [] }
        var upper = network.bytes
        upper[length / 8] |= 0x80 >> UInt8(length % 8)
        return [network, IPAddress(bytes: upper)].flatMap { CIDR(around: $0, length: length + 1).subtracting(overlapping) }
    }

    /// The first address after the range; nil if there is none.
    package var end: IPAddress? {
        guard length > 0 else { return nil }
        var bytes = network.bytes
        var carry = UInt8(0x80) >> UInt8((length - 1) % 8)
        for index in (0...(length - 1) / 8).reversed() {
            let (sum, overflow) = bytes[index].addingReportingOverflow(carry)
            bytes[index] = sum
            carry = overflow ? 1 : 0
        }
        return carry == 0 ? IPAddress(bytes: bytes) : nil
    }

    /// Whether an address lies within.
    package func contains(_ address: IPAddress) -> Bool {
        address.bytes.count == network.bytes.count && address.masked(to: length) == network
    }

    /// `network/length`; parsing gives it back.
    package var description: String { "\(network)/\(length)" }
}

extension CIDR {
    /// The range of RFC 6598. The customers of a carrier's NAT have their addresses there, and so do the machines of Tailscale.
    package static let sharedAddresses = CIDR(around: IPAddress(ipv4: 0x6440_0000), length: 10)
    /// The ranges of RFC 1918, and IPv6's unique local addresses.
    package static let privateRanges: [CIDR] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"].compactMap {
        CIDR($0)
    }
    /// The shared, private, unique local and link-local ranges.
    package static let nonPublic: [CIDR] =
        [sharedAddresses] + privateRanges + ["169.254.0.0/16", "fe80::/10"].compactMap { CIDR($0) }

    /// IPv4 comes before IPv6, and a range before those within it.
    package static func precedes(_ one: CIDR, _ other: CIDR) -> Bool {
        guard one.network != other.network else { return one.length < other.length }
        guard one.network.isIPv6 == other.network.isIPv6 else { return other.network.isIPv6 }
        return one.network.bytes.lexicographicallyPrecedes(other.network.bytes)
    }

    /// The narrowest range that has all of this one and of another of its family.
    package func widened(toContain other: CIDR) -> CIDR {
        var range: CIDR = self
        while range.length > 0, !range.contains(other) { range = CIDR(around: range.network, length: range.length - 1) }
        return range
    }
}
