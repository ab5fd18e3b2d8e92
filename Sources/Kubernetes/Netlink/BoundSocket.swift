import Addresses

/// A TCP listener or an unconnected UDP socket of this network namespace, as ss(8) lists it.
package struct BoundSocket: Sendable, Equatable {
    package var transport: Statement.Transport
    package var address: IPAddress
    package var port: Int
    /// The ID of its cgroup v2, which is also the inode of that directory; 0 before Linux 5.8.
    package var cgroup: UInt64

    package init(_ transport: Statement.Transport, _ address: IPAddress, port: Int, cgroup: UInt64) {
        self.transport = transport
        self.address = address
        self.port = port
        self.cgroup = cgroup
    }

    /// Each protocol needs a part of the kernel, and that of the Raspberry Pi 5 lacks INET_UDP_DIAG.
    package static func all(_ transport: Statement.Transport) throws(KernelError) -> [BoundSocket] {
        try SocketEntry.all(transport, in: [transport == .tcp ? .listening : .unconnected]).map {
            BoundSocket(transport, $0.local.address, port: $0.local.port, cgroup: $0.cgroup)
        }
    }
}
