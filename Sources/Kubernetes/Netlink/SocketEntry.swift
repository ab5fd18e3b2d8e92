import Addresses
import CNetlink

/// A socket of this network namespace, as ss(8) lists it.
package struct SocketEntry: Sendable {
    /// From the kernel's <net/tcp_states.h>.
    package enum State: UInt8, Sendable {
        case established = 1
        case connecting = 2
        case finWait1 = 4
        case finWait2 = 5
        /// A UDP socket has this state until it is connected.
        case unconnected = 7
        case closeWait = 8
        case lastAck = 9
        case listening = 10

        /// In these, a TCP connection may still have data to send or to receive.
        package static let open: [State] = [.established, .finWait1, .finWait2, .closeWait, .lastAck]
    }

    package struct End: Sendable, Hashable {
        package var address: IPAddress
        package var port: Int

        package init(address: IPAddress, port: Int) {
            self.address = address
            self.port = port
        }
    }

    package var state: State
    package var local: End
    package var remote: End
    package var user: UInt32
    /// The ID of its cgroup v2, which is also the inode of that directory; 0 before Linux 5.8.
    package var cgroup: UInt64

    /// `INET_DIAG_CGROUP_ID`, which older headers lack.
    private static let cgroupAttribute: Int = 21

    package static func all(_ transport: Statement.Transport, in states: [State]) throws(KernelError) -> [SocketEntry] {
        let socket = try NetlinkSocket(NETLINK_SOCK_DIAG)
        let mask: UInt32 = states.reduce(0) { $0 | 1 << $1.rawValue }
        var found: [SocketEntry] = []
        for family in [AddressFamily.ipv4, .ipv6] {
            let anySocket = [UInt8](repeating: 0, count: MemoryLayout<inet_diag_sockid>.size)
            let header: [UInt8] = [family.code, transport.rawValue, 0, 0] + [UInt8].host(mask) + anySocket
            // ENOENT says that the kernel cannot list this protocol, and not that it has no such socket.
            try socket.dump(NetlinkMessage(type: UInt16(SOCK_DIAG_BY_FAMILY), header: header), mayBeAbsent: false) { body in
                if let entry = SocketEntry(body, family) { found.append(entry) }
            }
        }
        return found
    }
}

extension SocketEntry {
    /// - Parameter body: a `struct inet_diag_msg`, and attributes.
    fileprivate init?(_ body: ArraySlice<UInt8>, _ family: AddressFamily) {
        func end(addressAt address: Int, portAt port: Int) -> End? {
            IPAddress(packed: body.dropFirst(address).prefix(family.addressLength)).map {
                End(address: $0.unmapped, port: Int(body.dropFirst(port).integer(UInt16.self).bigEndian))
            }
        }
        guard let state = State(rawValue: body.dropFirst().integer(UInt8.self)), let local = end(addressAt: 8, portAt: 4),
            let remote = end(addressAt: 24, portAt: 6)
        else { return nil }
        let attributes = NetlinkAttributes(body.dropFirst(MemoryLayout<inet_diag_msg>.size))
        self.init(
            state: state, local: local, remote: remote, user: body.dropFirst(64).integer(UInt32.self),
            cgroup: attributes[Self.cgroupAttribute]?.integer(UInt64.self) ?? 0)
    }
}
