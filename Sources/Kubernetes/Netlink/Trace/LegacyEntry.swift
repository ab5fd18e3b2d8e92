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

    private var basicMatches: [String] {
        let length: Int = self.family.addressLength
        // Two addresses and their masks come first, then two interfaces and their masks, then the protocol.
        let interfaces: ArraySlice<UInt8> = self.header.dropFirst(4 * length)
        let transport: UInt16 = interfaces.dropFirst(64).integer(UInt16.self)
        let inverted: UInt8 = interfaces.dropFirst(self.family == .ipv4 ? 67 : 68).integer(UInt8.self)
        func range(_ index: Int) -> String {
            let bits: Int = self.header.dropFirst((2 + index) * length).prefix(length).map(\.nonzeroBitCount).reduce(0, +)
            guard bits > 0, let address = IPAddress(packed: self.header.dropFirst(index * length).prefix(length)) else {
                return ""
            }
            return "\(address)/\(bits)"
        }
        let options: [(flag: String, value: String, inversion: UInt8)] = [
            ("-s", range(0), 0x08), ("-d", range(1), 0x10), ("-i", interfaces.prefix(16).text, 0x01),
            ("-o", interfaces.dropFirst(16).prefix(16).text, 0x02),
            ("-p", transport == 0 ? "" : Self.protocols[transport] ?? "\(transport)", 0x40),
        ]
        return options.filter { !$0.value.isEmpty }.map { "\(inverted & $0.inversion == 0 ? "" : "! ")\($0.flag) \($0.value)" }
    }

    private static func describe(_ match: Extension) -> String {
        if match.name == "comment" { return "-m comment --comment \"\(match.options.text)\"" }
        // `struct xt_tcp` and `struct xt_udp` begin with two ranges of ports. Their other fields are 0 unless they are used.
        let ports: [UInt16] = (0..<4).map { match.options.dropFirst(2 * $0).integer(UInt16.self) }
        let hasOnlyDestination: Bool = ports[0...1] == [0, .max] && match.options.dropFirst(8).allSatisfy { $0 == 0 }
        guard ["tcp", "udp"].contains(match.name), hasOnlyDestination else { return "-m \(match.name) ..." }
        return "-m \(match.name) --dport \(ports[2])" + (ports[2] == ports[3] ? "" : ":\(ports[3])")
    }
}
