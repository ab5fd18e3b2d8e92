import Addresses

/// One rule of iptables-legacy: `struct ipt_entry` or `struct ip6t_entry`, then its matches, then its target.
struct LegacyEntry {
    /// A match or a target: `struct xt_entry_match`.
    private struct Extension {
        let name: String
        let options: ArraySlice<UInt8>

        init(_ record: ArraySlice<UInt8>) {
            self.name = record.dropFirst(2).prefix(29).text
            self.options = record.dropFirst(32)
        }

        /// Nil unless that is all that it matches. `struct xt_tcp` and `struct xt_udp` begin with two ranges of ports.
        var destinationPorts: ClosedRange<Int>? {
            let ports: [Int] = (0..<4).map { Int(self.options.dropFirst(2 * $0).integer(UInt16.self)) }
            let hasNothingElse: Bool = ports[0...1] == [0, 65_535] && self.options.dropFirst(8).allSatisfy { $0 == 0 }
            return ["tcp", "udp"].contains(self.name) && hasNothingElse && ports[2] <= ports[3] ? ports[2]...ports[3] : nil
        }
    }

    /// The bits of `invflags`.
    private enum Field: UInt8 {
        case input = 0x01
        case output = 0x02
        case source = 0x08
        case destination = 0x10
        case transport = 0x40
    }

    let size: Int
    /// A bit for each hook from which the rule can be reached.
    let hookMask: Int
    let packets: UInt64
    let bytes: UInt64
    private let family: AddressFamily
    private let header: ArraySlice<UInt8>
    private let extensions: [Extension]

    /// The standard target has no name, and stands for DROP with this verdict.
    private static let dropVerdict: Int32 = -1
    private static let protocols: [UInt16: String] = [1: "icmp", 6: "tcp", 17: "udp", 58: "ipv6-icmp"]

    /// Reads the entry at the start of `rest`. Nil at the end of the table.
    init?(_ rest: ArraySlice<UInt8>, _ family: AddressFamily) {
        // The offsets of `next_offset`, and of the first match.
        let (sizeOffset, headerSize): (Int, Int) = family == .ipv4 ? (90, 112) : (142, 168)
        self.size = Int(rest.dropFirst(sizeOffset).integer(UInt16.self))
        guard self.size > headerSize, self.size <= rest.count else { return nil }
        self.family = family
        self.header = rest.prefix(headerSize)
        self.hookMask = Int(rest.dropFirst(sizeOffset + 2).integer(UInt32.self))
        self.packets = self.header.suffix(16).integer(UInt64.self)
        self.bytes = self.header.suffix(8).integer(UInt64.self)
        self.extensions = NetlinkAttributes.records(in: rest.prefix(self.size).dropFirst(headerSize)).map(Extension.init)
    }

    /// A user's chain begins with an entry that holds its name.
    var chainName: String? { self.extensions.last.flatMap { $0.name == "ERROR" ? $0.options.text : nil } }

    var droppingTarget: String? {
        guard let target = self.extensions.last else { return nil }
        if target.name.isEmpty, target.options.integer(Int32.self) == Self.dropVerdict { return "DROP" }
        return target.name == "REJECT" ? target.name : nil
    }

    /// In the words of iptables(8). The options of most matches are left out, and an ellipsis says so.
    var matches: [String] { self.basicMatches + self.extensions.dropLast().map(Self.describe) }

    var selector: LegacySelector {
        var selector = LegacySelector()
        if !self.isNegated(.source) { selector.source = self.range(0) }
        if !self.isNegated(.destination) { selector.destination = self.range(1) }
        if !self.isNegated(.transport), self.transport != 0 { selector.transport = UInt8(clamping: self.transport) }
        selector.destinationPorts = self.extensions.dropLast().lazy.compactMap(\.destinationPorts).first
        return selector
    }

    /// Two addresses and their masks come first, then two interfaces and their masks, then the protocol and the flags.
    private var interfaces: ArraySlice<UInt8> { self.header.dropFirst(4 * self.family.addressLength) }

    private var transport: UInt16 { self.interfaces.dropFirst(64).integer(UInt16.self) }

    private func isNegated(_ field: Field) -> Bool {
        self.interfaces.dropFirst(self.family == .ipv4 ? 67 : 68).integer(UInt8.self) & field.rawValue != 0
    }

    /// Of a mask with gaps, only the leading ones count.
    /// - Parameter index: 0 for the source, and 1 for the destination.
    private func range(_ index: Int) -> CIDR? {
        let length: Int = self.family.addressLength
        let mask: ArraySlice<UInt8> = self.header.dropFirst((2 + index) * length).prefix(length)
        let whole: Int = mask.prefix { $0 == .max }.count
        let bits: Int = 8 * whole + (mask.dropFirst(whole).first.map { (~$0).leadingZeroBitCount } ?? 0)
        guard bits > 0, let address = IPAddress(packed: self.header.dropFirst(index * length).prefix(length)) else { return nil }
        return CIDR(around: address, length: bits)
    }

    private var basicMatches: [String] {
        let options: [(flag: String, value: String?, field: Field)] = [
            ("-s", self.range(0)?.description, .source), ("-d", self.range(1)?.description, .destination),
            ("-i", self.interfaces.prefix(16).text, .input), ("-o", self.interfaces.dropFirst(16).prefix(16).text, .output),
            ("-p", self.transport == 0 ? nil : Self.protocols[self.transport] ?? "\(self.transport)", .transport),
        ]
        return options.compactMap { flag, value, field in
            guard let value, !value.isEmpty else { return nil }
            return "\(self.isNegated(field) ? "! " : "")\(flag) \(value)"
        }
    }

    private static func describe(_ match: Extension) -> String {
        if match.name == "comment" { return "-m comment --comment \"\(match.options.text)\"" }
        guard let ports = match.destinationPorts else { return "-m \(match.name) ..." }
        return "-m \(match.name) --dport \(ports.lowerBound)" + (ports.count == 1 ? "" : ":\(ports.upperBound)")
    }
}
