import Addresses
import CNetlink
import Glibc

/// nf_tables, by netlink.
///
/// nft(8) and libnftables read the tables of all other programs before they change one, and crash on sets that a newer version
/// has written.
package enum Nftables {
    /// What the kernel has of a table.
    package struct Listing: Equatable, Sendable {
        /// The encodings include the counters.
        package var rules: [[UInt8]] = []
        package var elementCount = 0
        /// The flags of the table and of any stand-in, by name. A `dormant` table keeps its rules, but no packet meets them.
        package var flags: [String: UInt32] = [:]
    }

    /// Reading larger sets at every check would be too expensive.
    private static let largestListedSet = 64
    private static let installAttempts = 3

    /// Returns what the kernel then has, to compare later listings with. Another program may flush the table just before it is
    /// listed, and its absence must not count as right from then on.
    package static func install(_ ruleset: Ruleset) throws(KernelError) -> Listing {
        for _ in 0..<Self.installAttempts {
            try Self.replace(ruleset)
            let listing: Listing = try Self.listing(of: ruleset)
            if !listing.rules.isEmpty || ruleset.chains.allSatisfy(\.rules.isEmpty) { return listing }
        }
        throw KernelError("another program keeps removing the nftables table \(ruleset.table)")
    }

    /// Complete rules are in effect throughout, and for a moment twice.
    ///
    /// A single transaction would let packets pass the guard. Newer kernels, such as 6.18.44, fill a set of ranges only after the
    /// transaction's rules have taken effect. A packet can also meet a new chain too early, and then the old one too late.
    private static func replace(_ ruleset: Ruleset) throws(KernelError) {
        // Closing a socket waits until the kernel has freed what was deleted, so the transactions share one.
        let socket = try NetlinkSocket(NETLINK_NETFILTER)
        let standIn: Ruleset = ruleset.standIn
        // Otherwise, a killed process may have left its stand-in in effect.
        let isComplete: Bool = try !Self.chainsWithRules(in: ruleset.table, socket).isSubset(of: ruleset.rememberingChains)
        if isComplete { try Self.build(standIn, withCallsOf: ruleset.table, socket) }
        try Self.build(ruleset, withCallsOf: standIn.table, socket)
        try Self.transact(Ruleset.removal(of: standIn.table), commits: true, on: socket)
    }

    /// The table knows every call before it judges an answer: the later ones by its own rules, and the earlier ones by a copy.
    private static func build(
        _ ruleset: Ruleset, withCallsOf earlier: String, _ socket: borrowing NetlinkSocket
    ) throws(KernelError) {
        let remembering: Set<String> = ruleset.rememberingChains
        try Self.transact(ruleset.tableWithOnlySets, commits: true, on: socket)
        if !remembering.isEmpty {
            try Self.transact(ruleset.chains(where: remembering.contains).chainMessages, commits: true, on: socket)
        }
        for set in ruleset.callSets {
            // The earlier table may lack the set, and this one may be full by now. Neither may keep the rules from changing.
            guard let calls = try? Self.elements(of: set, in: earlier, socket), !calls.isEmpty else { continue }
            _ = try? Self.batch(set.messages(copying: calls, table: ruleset.table), commits: true, on: socket)
        }
        try Self.transact(ruleset.chains { !remembering.contains($0) }.chainMessages, commits: true, on: socket)
    }

    /// Throws if the kernel would refuse the table. Changes nothing.
    package static func check(_ ruleset: Ruleset) throws(KernelError) {
        try Self.transact(ruleset.tableWithOnlySets + ruleset.chainMessages, commits: false, on: NetlinkSocket(NETLINK_NETFILTER))
    }

    package static func remove(table: String) throws(KernelError) {
        let messages: [NetlinkMessage] = [table, Ruleset.standIn(for: table)].flatMap(Ruleset.removal)
        try Self.transact(messages, commits: true, on: NetlinkSocket(NETLINK_NETFILTER))
    }

    /// A table's last transaction brings every chain but those that remember calls. So one of them shows that it is complete.
    package static func hasRules(in table: String, chain: String) throws(KernelError) -> Bool {
        try Self.chainsWithRules(in: table, NetlinkSocket(NETLINK_NETFILTER)).contains(chain)
    }

    private static func chainsWithRules(in table: String, _ socket: borrowing NetlinkSocket) throws(KernelError) -> Set<String> {
        var chains: Set<String> = []
        try socket.dump(.nftables(NFT_MSG_GETRULE, of: table)) {
            chains.insert(NetlinkAttributes($0.dropFirst(4))[NFTA_RULE_CHAIN]?.text ?? "")
        }
        return chains
    }

    package static func listing(of ruleset: Ruleset) throws(KernelError) -> Listing {
        let socket = try NetlinkSocket(NETLINK_NETFILTER)
        var listing = Listing()
        // The header has a number that changes with any program's rules.
        try socket.dump(.nftables(NFT_MSG_GETRULE, of: ruleset.table)) { listing.rules.append(Array($0.dropFirst(4))) }
        let names: [String] = [ruleset.table, Ruleset.standIn(for: ruleset.table)]
        try socket.dump(.nftables(NFT_MSG_GETTABLE, of: ruleset.table)) { body in
            let table = NetlinkAttributes(body.dropFirst(4))
            guard let name = table[NFTA_TABLE_NAME]?.text, names.contains(name) else { return }
            listing.flags[name] = table[NFTA_TABLE_FLAGS]?.integer(UInt32.self).bigEndian ?? 0
        }
        for set in ruleset.sets where set.count ?? .max <= Self.largestListedSet {
            listing.elementCount += try Self.elements(of: set, in: ruleset.table, socket).count
        }
        return listing
    }

    /// The packets of each port in a set of counted ports.
    package static func portCounts(of set: Ruleset.NamedSet, in table: String) throws(KernelError) -> [Int: Int] {
        try Self.counts(of: set, in: table) { Int($0.integer(UInt16.self).bigEndian) }
    }

    /// The packets of each address in a set of counted addresses.
    package static func addressCounts(of set: Ruleset.NamedSet, in table: String) throws(KernelError) -> [IPAddress: Int] {
        try Self.counts(of: set, in: table) { IPAddress(packed: $0) }
    }

    private static func counts<Key: Hashable>(
        of set: Ruleset.NamedSet, in table: String, key: (ArraySlice<UInt8>) -> Key?
    ) throws(KernelError) -> [Key: Int] {
        var counts: [Key: Int] = [:]
        for element in try Self.elements(of: set, in: table, NetlinkSocket(NETLINK_NETFILTER)) {
            guard let key = NetlinkAttributes(element[NFTA_SET_ELEM_KEY])[NFTA_DATA_VALUE].flatMap(key) else { continue }
            let counter = NetlinkAttributes(NetlinkAttributes(element[NFTA_SET_ELEM_EXPR])[NFTA_EXPR_DATA])
            counts[key] = counter[NFTA_COUNTER_PACKETS].map { Int(clamping: $0.integer(UInt64.self).bigEndian) }
        }
        return counts
    }

    private static func elements(
        of set: Ruleset.NamedSet, in table: String, _ socket: borrowing NetlinkSocket
    ) throws(KernelError) -> [NetlinkAttributes] {
        var elements: [NetlinkAttributes] = []
        try socket.dump(.nftables(NFT_MSG_GETSETELEM, of: table, [.init(NFTA_SET_ELEM_LIST_SET, .text(set.name))])) { body in
            let list = NetlinkAttributes(body.dropFirst(4))[NFTA_SET_ELEM_LIST_ELEMENTS]
            elements += NetlinkAttributes.records(in: list ?? []).map { NetlinkAttributes($0.dropFirst(4)) }
        }
        return elements
    }

    /// The interfaces to which some table has bound a chain, as in the hook `ingress`.
    package static func hookedDevices() throws(KernelError) -> Set<String> {
        var request = NetlinkMessage.nftables(NFT_MSG_GETCHAIN, of: "")
        var devices = Set<String>()
        request.header = [0, 0, 0, 0]
        request.attributes = []
        try NetlinkSocket(NETLINK_NETFILTER).dump(request) { body in
            let hook = NetlinkAttributes(NetlinkAttributes(body.dropFirst(4))[NFTA_CHAIN_HOOK])
            let listed: [ArraySlice<UInt8>] = NetlinkAttributes.records(in: hook[NFTA_HOOK_DEVS] ?? []).map { $0.dropFirst(4) }
            devices.formUnion((listed + [hook[NFTA_HOOK_DEV]].compactMap(\.self)).map(\.text))
        }
        return devices
    }

    /// Counts from 1, as iptables does. Nil if the rule is gone.
    package static func position(of handle: UInt64, in chain: TraceEvent.Chain) throws(KernelError) -> Int? {
        var request = NetlinkMessage.nftables(NFT_MSG_GETRULE, of: chain.table, [.init(NFTA_RULE_CHAIN, .text(chain.name))])
        request.header = [chain.family.rawValue, 0, 0, 0]
        var handles: [UInt64?] = []
        try NetlinkSocket(NETLINK_NETFILTER).dump(request) {
            handles.append(NetlinkAttributes($0.dropFirst(4))[NFTA_RULE_HANDLE]?.integer(UInt64.self).bigEndian)
        }
        return handles.firstIndex(of: handle).map { $0 + 1 }
    }

    /// The kernel rolls back a batch that has no end, and answers only the messages that fail.
    /// - Returns: the first error, or 0.
    static func batch(_ messages: [NetlinkMessage], commits: Bool, on socket: borrowing NetlinkSocket) throws(KernelError) -> CInt
    {
        let header: [UInt8] = [0, 0] + .port(Int(NFNL_SUBSYS_NFTABLES))
        let begin = NetlinkMessage(type: UInt16(NFNL_MSG_BATCH_BEGIN), header: header)
        let end = commits ? [NetlinkMessage(type: begin.type + 1, header: header)] : []
        return try socket.exchange([begin] + messages + end).compactMap(\.code).first { $0 != 0 } ?? 0
    }

    private static func transact(
        _ messages: [NetlinkMessage], commits: Bool, on socket: borrowing NetlinkSocket
    ) throws(KernelError) {
        let code: CInt = try Self.batch(messages, commits: commits, on: socket)
        guard code != 0 else { return }
        guard code != EPERM else { throw KernelError("change nftables", errno: code) }
        let missing: [KernelFeature] = KernelFeature.missing(among: KernelFeature.allCases.filter { !$0.prerequisites.isEmpty })
        let remedy: String =
            missing.isEmpty ? "the kernel needs the modules in docs/reference/platforms.md" : "the kernel lacks \(missing.list)"
        throw KernelError("nftables: \(String(cString: strerror(code))); \(remedy)")
    }
}
