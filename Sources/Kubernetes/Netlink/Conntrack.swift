import Addresses
import CNetlink
import Glibc

/// The kernel's connection tracking.
package enum Conntrack {
    /// A UDP flow, as its replies would show it.
    package struct DatagramFlow: Sendable {
        /// Where it leads after DNAT.
        package var destination: IPAddress
        package var port: Int
        /// The source that it has after NAT.
        package var source: IPAddress
    }

    /// `CTA_FILTER_FLAG_CTA_PROTO_NUM`, which no header exports.
    private static let filtersByTransport: UInt32 = 1 << 3

    /// Where a TCP connection really leads after kube-proxy's DNAT; nil if it is not tracked.
    package static func destination(from source: HostPort, to target: HostPort) -> HostPort? {
        guard let from = source.address, let to = target.address else { return nil }
        let family = AddressFamily(to)
        let ports: [NetlinkAttribute] = [
            .init(CTA_PROTO_NUM, [Statement.Transport.tcp.rawValue]), .init(CTA_PROTO_SRC_PORT, .port(source.port)),
            .init(CTA_PROTO_DST_PORT, .port(target.port)),
        ]
        let tuple: [NetlinkAttribute] = [
            .init(CTA_TUPLE_IP, nesting: [.init(family.tupleSource, from.bytes), .init(family.tupleDestination, to.bytes)]),
            .init(CTA_TUPLE_PROTO, nesting: ports),
        ]
        let request: NetlinkMessage = Self.message(IPCTNL_MSG_CT_GET, family, [.init(CTA_TUPLE_ORIG, nesting: tuple)])
        // A kernel without conntrack has translated nothing.
        guard let answer = try? NetlinkSocket(NETLINK_NETFILTER).exchange([request]).first, answer.code == nil,
            let reply = Tuple(NetlinkAttributes(answer.body.dropFirst(4))[CTA_TUPLE_REPLY], family)
        else { return nil }
        return HostPort(host: .address(reply.source), port: reply.sourcePort)
    }

    /// NAT is decided at a flow's first packet. A UDP flow that never pauses keeps that decision until it is forgotten.
    package static func forgetDatagramFlows(_ family: AddressFamily, where isStale: (DatagramFlow) -> Bool) throws(KernelError) {
        let udp: UInt8 = Statement.Transport.udp.rawValue
        // Before Linux 5.8, the kernel ignores the filter.
        let filter: [NetlinkAttribute] = [
            .init(CTA_TUPLE_ORIG, nesting: [.init(CTA_TUPLE_PROTO, nesting: [.init(CTA_PROTO_NUM, [udp])])]),
            .init(CTA_FILTER, nesting: [.init(CTA_FILTER_ORIG_FLAGS, .host(Self.filtersByTransport))]),
        ]
        let socket = try NetlinkSocket(NETLINK_NETFILTER)
        var stale: [NetlinkAttribute] = []
        try socket.dump(Self.message(IPCTNL_MSG_CT_GET, family, filter)) { body in
            let entry = NetlinkAttributes(body.dropFirst(4))
            guard let original = entry[CTA_TUPLE_ORIG], let reply = Tuple(entry[CTA_TUPLE_REPLY], family), reply.transport == udp
            else { return }
            let flow = DatagramFlow(destination: reply.source, port: reply.sourcePort, source: reply.destination)
            if isStale(flow) { stale.append(.init(Int(CTA_TUPLE_ORIG.rawValue) | Int(NLA_F_NESTED), Array(original))) }
        }
        for tuple in stale {
            try socket.change(Self.message(IPCTNL_MSG_CT_DELETE, family, [tuple]), to: "forget a UDP flow", unless: ENOENT)
        }
    }

    private static func message(
        _ type: cntl_msg_types, _ family: AddressFamily, _ attributes: [NetlinkAttribute]
    ) -> NetlinkMessage {
        NetlinkMessage(
            type: UInt16(NFNL_SUBSYS_CTNETLINK << 8) | UInt16(type.rawValue), header: [family.code, 0, 0, 0],
            attributes: attributes)
    }

    /// One direction of a connection.
    private struct Tuple {
        var source: IPAddress
        var destination: IPAddress
        var transport: UInt8?
        var sourcePort: Int

        init?(_ bytes: ArraySlice<UInt8>?, _ family: AddressFamily) {
            let addresses = NetlinkAttributes(NetlinkAttributes(bytes)[CTA_TUPLE_IP])
            let ports = NetlinkAttributes(NetlinkAttributes(bytes)[CTA_TUPLE_PROTO])
            guard let source = addresses[family.tupleSource].flatMap({ IPAddress(packed: $0) }),
                let destination = addresses[family.tupleDestination].flatMap({ IPAddress(packed: $0) })
            else { return nil }
            self.source = source
            self.destination = destination
            self.transport = ports[CTA_PROTO_NUM]?.first
            self.sourcePort = Int(ports[CTA_PROTO_SRC_PORT]?.integer(UInt16.self).bigEndian ?? 0)
        }
    }
}

extension AddressFamily {
    fileprivate var tupleSource: ctattr_ip { self == .ipv4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC }
    fileprivate var tupleDestination: ctattr_ip { self == .ipv4 ? CTA_IP_V4_DST : CTA_IP_V6_DST }
}
