import CNetlink
import Glibc

/// The qdiscs and filters of some interfaces. Every method blocks.
package struct TrafficControl: Sendable {
    /// `struct tcmsg`.
    struct Header {
        static let length: Int = MemoryLayout<tcmsg>.size

        var interface: UInt32 = 0
        var handle: UInt32 = 0
        var parent: UInt32 = 0
        /// For a filter: its priority and its protocol.
        var info: UInt32 = 0

        func message(_ type: Int, flags: CInt = 0, _ attributes: [NetlinkAttribute] = []) -> NetlinkMessage {
            let fields: [UInt32] = [0, self.interface, self.handle, self.parent, self.info]
            return NetlinkMessage(
                type: UInt16(type), flags: flags, header: fields.flatMap { [UInt8].host($0) }, attributes: attributes)
        }
    }

    /// The parent of the qdiscs `ingress` and `clsact`, of which an interface can have only one.
    private static let hooks: UInt32 = 0xFFFF_FFF1

    /// Where gotunnel's filters are.
    package private(set) var places: Set<TrafficFilter.Place> = []
    /// The interfaces on which another program shapes or filters.
    package var managedByOthers: Set<UInt32> { self.withOtherQdiscs.union(self.withOtherFilters) }
    private var withOtherQdiscs: Set<UInt32> = []
    private var withOtherFilters: Set<UInt32> = []
    private var withHooks: Set<UInt32> = []

    package init(of interfaces: Set<UInt32>) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        // A kernel without traffic control has no qdiscs.
        do { try self.readQdiscs(of: interfaces, by: socket) } catch { if error.code != EOPNOTSUPP { throw error } }
        for interface in self.withHooks {
            for direction in TrafficFilter.Direction.allCases {
                try socket.dump(Header(interface: interface, parent: direction.rawValue).message(RTM_GETTFILTER)) { body in
                    let filter = Header(body)
                    if filter.info >> 16 != TrafficFilter.priority {
                        self.withOtherFilters.insert(interface)
                    } else if filter.handle != 0 {
                        self.places.insert(.init(interface: interface, direction, handle: filter.handle))
                    }
                }
            }
        }
    }

    private mutating func readQdiscs(of interfaces: Set<UInt32>, by socket: borrowing NetlinkSocket) throws(KernelError) {
        try socket.dump(Header().message(RTM_GETQDISC)) { body in
            let qdisc = Header(body)
            // The qdiscs that the kernel attaches by itself have no handle.
            guard interfaces.contains(qdisc.interface), qdisc.handle != 0 else { return }
            if NetlinkAttributes(body.dropFirst(Header.length))[TCA_KIND]?.text == "clsact" {
                self.withHooks.insert(qdisc.interface)
            } else {
                self.withOtherQdiscs.insert(qdisc.interface)
            }
        }
    }

    /// Installs the filters in their order, after it has removed gotunnel's others. A qdisc goes with its last filter.
    package func replace(with filters: [TrafficFilter]) throws(KernelError) {
        let socket = try NetlinkSocket(NETLINK_ROUTE)
        let needed = Set(filters.map(\.place.interface))
        for place in self.places.subtracting(filters.map(\.place)) {
            try socket.change(place.message(RTM_DELTFILTER), to: "remove a tc filter", unless: ENOENT, ENODEV)
        }
        for interface in Set(self.places.map(\.interface)).subtracting(needed).subtracting(self.withOtherFilters) {
            try socket.change(Self.qdisc(RTM_DELQDISC, on: interface), to: "remove a qdisc", unless: ENOENT, ENODEV, EINVAL)
        }
        for filter in filters {
            let qdisc: NetlinkMessage = Self.qdisc(RTM_NEWQDISC, flags: NLM_F_CREATE | NLM_F_EXCL, on: filter.place.interface)
            let isNew: Bool = try socket.change(qdisc, to: "add the qdisc clsact", unless: EEXIST)
            do { try socket.change(filter.message, to: "add a tc filter") } catch {
                if isNew { _ = try socket.request(Self.qdisc(RTM_DELQDISC, on: filter.place.interface)) }
                throw error
            }
        }
    }

    private static func qdisc(_ type: Int, flags: CInt = 0, on interface: UInt32) -> NetlinkMessage {
        Header(interface: interface, handle: Self.hooks & 0xFFFF_0000, parent: Self.hooks)
            .message(type, flags: flags, [.init(TCA_KIND, .text("clsact"))])
    }
}

extension TrafficControl.Header {
    fileprivate init(_ body: ArraySlice<UInt8>) {
        let fields: [UInt32] = (1...4).map { body.dropFirst(4 * $0).integer(UInt32.self) }
        self.init(interface: fields[0], handle: fields[1], parent: fields[2], info: fields[3])
    }
}
