import Addresses
import CNetlink

/// What nf_tables reports of a packet with `meta nftrace`: one line of `nft monitor trace`.
package struct TraceEvent: Equatable, Sendable {
    package struct Chain: Hashable, Sendable {
        /// The names are those of nft(8).
        package enum Family: UInt8, Sendable {
            case inet = 1
            case ip = 2
            case arp = 3
            case netdev = 5
            case bridge = 7
            case ip6 = 10
        }

        package var family: Family
        package var table: String
        package var name: String

        package init(_ family: Family, table: String, name: String) {
            self.family = family
            self.table = table
            self.name = name
        }
    }

    package enum Verdict: Equatable, Sendable {
        case accept
        /// A rule that rejects drops too.
        case drop
        /// A program or another interface has the packet now, and may or may not hand it back.
        case taken
        case goto(String)
        /// The packet stays in this table.
        case other
    }

    package struct Packet: Equatable, Sendable {
        package var source: IPAddress
        package var destination: IPAddress
        package var transport: UInt8
        /// Both are 0 without TCP or UDP.
        package var sourcePort: Int = 0
        package var destinationPort: Int = 0
        /// In bytes, with the IP header.
        package var length: Int = 0
        package var mark: UInt32 = 0
        package var inputInterface: UInt32?
        package var outputInterface: UInt32?

        package init(from source: IPAddress, to destination: IPAddress, transport: UInt8) {
            self.source = source
            self.destination = destination
            self.transport = transport
        }
    }

    /// Events of one packet share it while the packet stays on one interface. A later packet of the same flow may reuse it.
    package var id: UInt32
    package var chain: Chain
    /// Nil for the chain's policy, and for its end.
    package var ruleHandle: UInt64?
    package var verdict: Verdict
    /// Only the first event in each base chain has it.
    package var packet: Packet?

    package init(id: UInt32, chain: Chain, ruleHandle: UInt64? = nil, verdict: Verdict, packet: Packet? = nil) {
        self.id = id
        self.chain = chain
        self.ruleHandle = ruleHandle
        self.verdict = verdict
        self.packet = packet
    }
}

extension TraceEvent {
    init?(_ body: ArraySlice<UInt8>) {
        let attributes = NetlinkAttributes(body.dropFirst(4))
        guard let family = body.first.flatMap(Chain.Family.init), let id = attributes[NFTA_TRACE_ID] else { return nil }
        let chain = Chain(family, table: attributes[NFTA_TRACE_TABLE]?.text ?? "", name: attributes[NFTA_TRACE_CHAIN]?.text ?? "")
        let verdict = NetlinkAttributes(attributes[NFTA_TRACE_VERDICT])
        let code: Int32? = (attributes[NFTA_TRACE_POLICY] ?? verdict[NFTA_VERDICT_CODE])?.integer(Int32.self).bigEndian
        self.init(
            id: id.integer(UInt32.self), chain: chain,
            ruleHandle: attributes[NFTA_TRACE_RULE_HANDLE]?.integer(UInt64.self).bigEndian,
            verdict: code.map { Verdict($0, chain: verdict[NFTA_VERDICT_CHAIN]?.text ?? "") } ?? .other,
            packet: Packet(attributes))
    }
}

extension TraceEvent.Verdict {
    fileprivate init(_ code: Int32, chain: String) {
        guard code >= 0 else {
            self = code == NFT_GOTO.rawValue ? .goto(chain) : .other
            return
        }
        // The numbers of <linux/netfilter.h>. The upper bits carry an error or the number of a queue.
        self =
            switch code & 0xFF {
            case 0: .drop
            case 1: .accept
            default: .taken
            }
    }
}

extension TraceEvent.Packet {
    fileprivate init?(_ attributes: NetlinkAttributes) {
        let header: [UInt8] = Array(attributes[NFTA_TRACE_NETWORK_HEADER] ?? [])
        guard header.count >= 20 else { return nil }
        let isIPv6: Bool = header[0] >> 4 == 6
        let (start, size): (Int, Int) = isIPv6 ? (8, 16) : (12, 4)
        guard let source = IPAddress(packed: header.dropFirst(start).prefix(size)),
            let destination = IPAddress(packed: header.dropFirst(start + size).prefix(size))
        else { return nil }
        func number(_ bytes: ArraySlice<UInt8>?) -> Int { Int(bytes?.integer(UInt16.self).bigEndian ?? 0) }
        self.init(from: source, to: destination, transport: header[isIPv6 ? 6 : 9])
        self.length = isIPv6 ? 40 + number(header[4...]) : number(header[2...])
        if [Statement.Transport.tcp.rawValue, Statement.Transport.udp.rawValue].contains(self.transport) {
            self.sourcePort = number(attributes[NFTA_TRACE_TRANSPORT_HEADER])
            self.destinationPort = number(attributes[NFTA_TRACE_TRANSPORT_HEADER]?.dropFirst(2))
        }
        self.mark = attributes[NFTA_TRACE_MARK]?.integer(UInt32.self).bigEndian ?? 0
        self.inputInterface = attributes[NFTA_TRACE_IIF]?.integer(UInt32.self).bigEndian
        self.outputInterface = attributes[NFTA_TRACE_OIF]?.integer(UInt32.self).bigEndian
    }
}
