import Glibc

/// The routing rule and route that deliver marked packets to this machine, whatever their destination:
///
///     ip rule add priority 90 fwmark MARK/MARK lookup TABLE
///     ip route add local default dev lo table TABLE
struct PolicyRouting: Sendable {
    let mark: UInt32
    let table: UInt32
    /// `AF_INET`, and `AF_INET6` where there is IPv6.
    let families: [CInt]

    /// Ahead of the rules that CNIs and VPNs add.
    private static let priority: UInt32 = 90

    // From <linux/rtnetlink.h> and <linux/fib_rules.h>.
    private enum Message: UInt16 {
        case newRoute = 24, deleteRoute = 25, newRule = 32, deleteRule = 33
    }
    private enum Attribute: UInt16 {
        case outputInterface = 4, priority = 6, mark = 10, table = 15, markMask = 16
    }

    /// The kernel checks the capability before it parses a request, so one that is too short to do anything shows whether it is there.
    static func checkPermission() throws(InterceptError) {
        let code = try Netlink.request(type: Message.newRoute.rawValue, flags: 0, body: [UInt8(AF_INET), 0, 0, 0])
        if code == EPERM { throw InterceptError("change routing and firewall rules", errno: code) }
    }

    /// Adds what is missing. Returns whether anything was.
    func install() throws(InterceptError) -> Bool {
        var wasMissing = false
        for family in self.families {
            for (message, body) in [(Message.newRoute, self.route(family)), (.newRule, self.rule(family))] {
                let code = try Netlink.request(type: message.rawValue, flags: Netlink.createExclusively, body: body)
                guard code == 0 || code == EEXIST else { throw InterceptError("set up policy routing", errno: code) }
                wasMissing = wasMissing || code == 0
            }
        }
        return wasMissing
    }

    func remove() throws(InterceptError) {
        for family in self.families {
            for (message, body) in [(Message.deleteRule, self.rule(family)), (.deleteRoute, self.route(family))] {
                let code = try Netlink.request(type: message.rawValue, flags: 0, body: body)
                guard code == 0 || code == ENOENT || code == ESRCH else {
                    throw InterceptError("remove policy routing", errno: code)
                }
            }
        }
    }

    /// `struct fib_rule_hdr` with the action FR_ACT_TO_TBL, then its attributes.
    private func rule(_ family: CInt) -> [UInt8] {
        [UInt8(family), 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0]
            + Self.encode([.priority: Self.priority, .mark: self.mark, .markMask: self.mark, .table: self.table])
    }

    /// `struct rtmsg` with RTPROT_STATIC, RT_SCOPE_HOST and RTN_LOCAL, then its attributes. `lo` is always interface 1.
    private func route(_ family: CInt) -> [UInt8] {
        [UInt8(family), 0, 0, 0, 0, 4, 254, 2, 0, 0, 0, 0] + Self.encode([.table: self.table, .outputInterface: 1])
    }

    private static func encode(_ attributes: KeyValuePairs<Attribute, UInt32>) -> [UInt8] {
        attributes.flatMap { UInt16(8).hostBytes + $0.key.rawValue.hostBytes + $0.value.hostBytes }
    }
}

/// Single requests to the kernel by netlink(7).
enum Netlink {
    static let route: CInt = 0
    static let netfilter: CInt = 12
    /// NLM_F_CREATE | NLM_F_EXCL.
    static let createExclusively: UInt16 = 0x600
    /// NLM_F_REQUEST | NLM_F_ACK.
    private static let acknowledgedRequest: UInt16 = 0x5
    private static let headerLength = 16

    static func open(_ family: CInt) throws(InterceptError) -> CInt {
        let descriptor = socket(AF_NETLINK, CInt(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue), family)
        guard descriptor >= 0 else { throw InterceptError("open a netlink socket", errno: errno) }
        return descriptor
    }

    /// Sends an rtnetlink request and returns the `errno` of its acknowledgement, 0 for success.
    static func request(type: UInt16, flags: UInt16, body: [UInt8]) throws(InterceptError) -> CInt {
        let descriptor = try Self.open(Self.route)
        defer { close(descriptor) }
        let length = UInt32(Self.headerLength + body.count)
        let sequenceAndPort = [UInt8](repeating: 0, count: 8)
        let message = length.hostBytes + type.hostBytes + (flags | Self.acknowledgedRequest).hostBytes + sequenceAndPort + body
        var answer = [UInt8](repeating: 0, count: 1_024)
        // The kernel handles the request within `send`, so the answer is there already.
        guard send(descriptor, message, message.count, 0) == message.count,
            recv(descriptor, &answer, answer.count, CInt(MSG_DONTWAIT)) >= Self.headerLength + 4
        else { throw InterceptError("talk to the kernel by netlink", errno: errno) }
        return -answer.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: Self.headerLength, as: CInt.self) }
    }
}

extension FixedWidthInteger {
    fileprivate var hostBytes: [UInt8] { withUnsafeBytes(of: self) { Array($0) } }
}
