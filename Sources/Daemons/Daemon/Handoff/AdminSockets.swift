import Addresses
import AdminServer
import Logging
import NIOCore
import Settings
import StateFiles
import TunnelTransport

/// The admin API's listeners, inherited or new, with their roles for the next handoff.
struct AdminSockets: Sendable {
    private(set) var listeners: [AdminListener] = []
    private(set) var late: LateAdminListener?
    private var roles: [(role: SocketRole, isActivated: Bool)] = []

    /// - Parameters:
    ///   - runsReadOnly: do without the Unix socket if its file system is read-only.
    ///   - addressProblem: if not nil, `admin.addr` is retried instead of failing, and this is told how it stands.
    ///   - onFailure: called when a listener cannot be opened; rethrow to fail, or return to continue without it.
    init(
        _ settings: AdminSettings, inherited: InheritedSockets, runsReadOnly: Bool, logger: Logger,
        addressProblem: (@Sendable (String?) -> Void)?, onFailure: (any Error) throws -> Void
    ) throws {
        do {
            try self.open(settings.socket, inherited)
        } catch _ where runsReadOnly && StateFile.isReadOnly(settings.socket) {
            logger.warning(
                "admin.socket is on a read-only file system: gotunnelctl cannot reach this process",
                metadata: ["socket": "\(settings.socket)", "mend": "mount a tmpfs or an emptyDir at the socket's directory"])
        } catch {
            try onFailure(error)
        }
        guard let address = settings.address else { return }
        do {
            try self.open(address, inherited)
        } catch {
            self.late = addressProblem.map { LateAdminListener(address, after: error, logger: logger, report: $0) }
            if self.late == nil { try onFailure(error) }
        }
    }

    private mutating func open(_ path: String, _ inherited: InheritedSockets) throws {
        if let socket = inherited.take(.admin), try !Self.isElsewhere(socket, than: path) {
            let file = socket.isActivated ? nil : path
            self.listeners.append(try .inherited(socket.descriptor, file: file))
            self.roles.append((.admin, socket.isActivated))
        } else {
            self.listeners.append(try .unix(path: path))
            self.roles.append((.admin, false))
        }
    }

    private mutating func open(_ address: HostPort, _ inherited: InheritedSockets) throws {
        // Binding reports an address that does not resolve.
        let bindAddress = try? SocketAddress.makeAddressResolvingHost(address.host.description, port: address.port)
        let socket = inherited.take(.adminTCP, at: bindAddress)
        self.listeners.append(try socket.map { try .inherited($0.descriptor, host: "\(address.host)") } ?? .tcp(address))
        self.roles.append((.adminTCP, false))
    }

    /// Whether the previous process listened at another path. If so, closes that socket and removes its file.
    private static func isElsewhere(_ socket: InheritedSockets.Entry, than path: String) throws -> Bool {
        guard !socket.isActivated, let old = ListeningSocket.address(of: socket.descriptor)?.pathname, old != path else {
            return false
        }
        try AdminListener.inherited(socket.descriptor, file: old).discard()
        return true
    }

    /// Duplicates the descriptors for the next process.
    func duplicates() -> [HandoffListener] {
        zip(self.listeners, self.roles).compactMap { listener, entry in
            listener.duplicate().map { HandoffListener(entry.role, $0, isActivated: entry.isActivated) }
        } + [self.late?.listener?.duplicate()].compactMap { $0.map { HandoffListener(.adminTCP, $0) } }
    }
}
