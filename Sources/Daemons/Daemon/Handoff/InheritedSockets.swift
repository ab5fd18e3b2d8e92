import Glibc
import Logging
import NIOCore
import Settings
import Synchronization
import Systemd
import TunnelTransport
import TunnelWire

/// What a listening socket is for. The raw value is part of the handoff format.
package struct SocketRole: RawRepresentable, Hashable, Sendable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    /// The port for clients and peers; `FileDescriptorName=link`.
    package static let link = SocketRole(rawValue: "link")
    /// A client's port for servers that dial, and for direct links.
    package static let worker = SocketRole(rawValue: "worker")
    /// The admin API's Unix socket; `FileDescriptorName=admin`.
    package static let admin = SocketRole(rawValue: "admin")
    /// The admin API's TCP address.
    package static let adminTCP = SocketRole(rawValue: "admin-tcp")
    /// A server's `metrics.port`.
    package static let metrics = SocketRole(rawValue: "metrics")
    /// The egress listener's Unix socket; `FileDescriptorName=egress`.
    package static let egress = SocketRole(rawValue: "egress")
    /// The egress listener's TCP address.
    package static let egressTCP = SocketRole(rawValue: "egress-tcp")
    /// A client's transparent listener, by listen address.
    package static func intercept(_ address: String) -> SocketRole { SocketRole(rawValue: "intercept-\(address)") }
    package static func port(_ port: ListenPort) -> SocketRole { SocketRole(rawValue: "port-\(port)") }
    /// A client's forward, by listen address.
    package static func forward(_ address: String) -> SocketRole { SocketRole(rawValue: "forward-\(address)") }
}

/// Listening sockets inherited from systemd's socket units or from the previous process. Each can be taken once.
package final class InheritedSockets: Sendable {
    package struct Entry: Sendable {
        package var descriptor: CInt
        /// A socket unit owns it: the unit sets its address, and its file stays when this process exits.
        package var isActivated: Bool

        package init(descriptor: CInt, isActivated: Bool) {
            self.descriptor = descriptor
            self.isActivated = isActivated
        }
    }

    private let entries: Mutex<[SocketRole: Entry]>
    private let complaints: [String]

    /// The roles that socket units may name.
    private static let activated: [String: Set<ListenDescriptor.Kind>] = [
        SocketRole.link.rawValue: [.tcpListener], SocketRole.admin.rawValue: [.unixListener],
        SocketRole.egress.rawValue: [.unixListener],
    ]

    /// - Parameter descriptors: those from systemd, except the ones that belong to a handoff.
    package init(_ descriptors: ListenDescriptors) {
        let sorted = descriptors.sorted(expecting: Self.activated)
        var entries: [SocketRole: Entry] = [:]
        var complaints = sorted.complaints
        for (name, found) in sorted.found.sorted(by: { $0.key < $1.key }) {
            entries[SocketRole(rawValue: name)] = found.first.map { Entry(descriptor: $0.descriptor, isActivated: true) }
            for extra in found.dropFirst() {
                complaints.append("systemd passed a second socket of the same name, \(extra); only the first is served")
                close(extra.descriptor)
            }
        }
        for unused in sorted.unknown + sorted.unsuitable { close(unused.descriptor) }
        self.entries = Mutex(entries)
        self.complaints = complaints
    }

    package convenience init() { self.init(ListenDescriptors()) }

    /// Adds a listener of the previous process. If systemd passed one for the same role, that one wins.
    package func add(_ role: SocketRole, _ entry: Entry) {
        let isNew = self.entries.withLock { entries in
            guard entries[role] == nil else { return false }
            entries[role] = entry
            return true
        }
        if !isNew { close(entry.descriptor) }
    }

    /// Transfers ownership of the socket for `role` to the caller.
    package func take(_ role: SocketRole) -> Entry? { self.entries.withLock { $0.removeValue(forKey: role) } }

    /// Like `take(_:)`, but closes a socket that is not bound to the configured address. A socket unit's address overrides
    /// the configuration.
    package func take(_ role: SocketRole, at bindAddress: SocketAddress?) -> Entry? {
        guard let entry = self.take(role) else { return nil }
        guard !entry.isActivated, let bindAddress, let own = ListeningSocket.address(of: entry.descriptor) else { return entry }
        // Port 0 matches any port.
        if own == bindAddress || (bindAddress.port == 0 && own.ipAddress == bindAddress.ipAddress) { return entry }
        close(entry.descriptor)
        return nil
    }

    /// Takes all unclaimed sockets, to pass them to the next process.
    package func takeRest() -> [SocketRole: Entry] {
        self.entries.withLock { entries in
            defer { entries = [:] }
            return entries
        }
    }

    /// Closes the unclaimed sockets, which the configuration no longer needs.
    package func closeRest() {
        for entry in self.takeRest().values { close(entry.descriptor) }
    }

    func logProblems(_ logger: Logger) {
        for line in self.complaints { logger.warning("socket activation", metadata: ["problem": "\(line)"]) }
    }
}
