import Addresses
import Glibc

/// The few matches of a rule that can rule it out for a packet. Each is nil where the rule has none, or negates it.
package struct LegacySelector: Equatable, Sendable {
    package var source: CIDR?
    package var destination: CIDR?
    package var transport: UInt8?
    package var destinationPorts: ClosedRange<Int>?

    package init() {}

    package func mayMatch(_ packet: TraceEvent.Packet) -> Bool {
        let matches: [Bool?] = [
            self.source?.contains(packet.source), self.destination?.contains(packet.destination),
            self.transport.map { $0 == packet.transport }, self.destinationPorts?.contains(packet.destinationPort),
        ]
        return !matches.contains(false)
    }
}

/// A table of iptables-legacy with its counters, as the kernel returns it. No trace shows these rules.
///
/// iptables(8) opens a raw socket to read it, which a daemon may not. The kernel itself asks only for `CAP_NET_ADMIN`.
package struct LegacyTable: Sendable {
    /// A rule with the target DROP or REJECT, or a policy that drops.
    package struct Drop: Equatable, Sendable {
        package var chain: String
        /// Counts from 1. Nil for the chain's policy.
        package var position: Int?
        /// The hooks from which a packet can get there.
        package var hooks: Set<Ruleset.Chain.Hook>
        /// As iptables(8) would list it, but most matches without their options.
        package var summary: String
        package var packets: UInt64
        package var bytes: UInt64
        package var selector = LegacySelector()

        package init(
            chain: String, position: Int?, hooks: Set<Ruleset.Chain.Hook>, summary: String, packets: UInt64, bytes: UInt64
        ) {
            self.chain = chain
            self.position = position
            self.hooks = hooks
            self.summary = summary
            self.packets = packets
            self.bytes = bytes
        }
    }

    package let drops: [Drop]

    /// `IPT_SO_GET_INFO` and `IPT_SO_GET_ENTRIES`. IPv6 has the same numbers.
    private static let infoOption: CInt = 64
    private static let entriesOption: CInt = 65
    /// The sizes of `struct ipt_getinfo`, of a table's name, and of `struct ipt_get_entries`.
    private static let infoSize: Int = 84
    private static let nameSize: Int = 32
    private static let entriesOffset: Int = 40
    /// kube-proxy's table `nat` can be larger, but drops nothing.
    private static let sizeLimit: Int = 64 << 20
    private static let hooks: [Ruleset.Chain.Hook] = [.prerouting, .input, .forward, .output, .postrouting]

    /// Nil if there is no such table. Asking makes the kernel create it, so ask only where a packet has vanished in its place.
    package init?(named name: String, _ family: AddressFamily) {
        guard Self.mayExist(name, family) else { return nil }
        let descriptor: CInt = socket(CInt(family.code), CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        func ask(_ option: CInt, _ request: [UInt8], size: Int) -> [UInt8]? {
            var buffer: [UInt8] = request + [UInt8](repeating: 0, count: size - request.count)
            var length = socklen_t(size)
            let level = CInt(family == .ipv4 ? IPPROTO_IP : IPPROTO_IPV6)
            return getsockopt(descriptor, level, option, &buffer, &length) == 0 ? buffer : nil
        }
        let padded: [UInt8] = Array((Array(name.utf8) + [UInt8](repeating: 0, count: Self.nameSize)).prefix(Self.nameSize))
        guard let info = ask(Self.infoOption, padded, size: Self.infoSize) else { return nil }
        // The fields are `valid_hooks`, five of `hook_entry`, five of `underflow`, `num_entries` and `size`.
        let fields: [Int] = stride(from: Self.nameSize, to: Self.infoSize, by: 4).map { Int(info[$0...].integer(UInt32.self)) }
        let size: Int = fields[12]
        guard size <= Self.sizeLimit,
            let entries = ask(Self.entriesOption, padded + .host(UInt32(size)), size: Self.entriesOffset + size)
        else { return nil }
        let used: [Ruleset.Chain.Hook] = Self.hooks.filter { fields[0] & 1 << $0.rawValue != 0 }
        self.drops = Self.drops(
            in: Array(entries.dropFirst(Self.entriesOffset)), family,
            heads: Dictionary(used.map { (fields[1 + $0.rawValue], "\($0)".uppercased()) }) { $1 },
            policies: Set(used.map { fields[6 + $0.rawValue] }))
    }

    /// Only root may read the list. It is missing unless the module is loaded.
    private static func mayExist(_ name: String, _ family: AddressFamily) -> Bool {
        let descriptor: CInt = open("/proc/self/net/\(family.keyword)_tables_names", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return errno == EACCES }
        defer { close(descriptor) }
        var text = [UInt8](repeating: 0, count: 256)
        return read(descriptor, &text, text.count) > 0 && text[...].text.split(separator: "\n").contains(name[...])
    }

    /// - Parameter heads: the built-in chains by the offsets of their first entries.
    private static func drops(in bytes: [UInt8], _ family: AddressFamily, heads: [Int: String], policies: Set<Int>) -> [Drop] {
        var drops: [Drop] = []
        var offset: Int = 0
        var chain: String = ""
        var position: Int = 0
        while let entry = LegacyEntry(bytes[offset...], family) {
            chain = entry.chainName ?? heads[offset] ?? chain
            // A built-in chain begins with its first rule, and a user's with an entry that is none.
            position = entry.chainName != nil ? 0 : heads[offset] != nil ? 1 : position + 1
            if let target = entry.droppingTarget {
                var drop = Drop(
                    chain: chain, position: policies.contains(offset) ? nil : position,
                    hooks: Set(Self.hooks.filter { entry.hookMask & 1 << $0.rawValue != 0 }),
                    summary: (["-A", chain] + entry.matches + ["-j", target]).joined(separator: " "), packets: entry.packets,
                    bytes: entry.bytes)
                drop.selector = entry.selector
                drops.append(drop)
            }
            offset += entry.size
        }
        return drops
    }
}
