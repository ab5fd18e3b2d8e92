import AdminClient
import AdminModel
import Daemon
import Glibc
import Settings
import Support

/// Reads the state of the local daemon and of the kernel.
enum MachineProbe {
    static func daemon(_ role: Role, config: String, socket: String, timeout: Duration) async -> DaemonFacts {
        DaemonFacts(
            role: role, config: config, socket: socket, state: await Self.state(role, socket, timeout),
            unitObstacle: await SystemdUnit(reading: config)?.obstacle(timeout: timeout))
    }

    /// Whether this user may not read the file, or not ask its daemon. The checks could then only mislead.
    static func isClosedToUser(_ configuration: ConfigurationCheck) -> Bool {
        guard configuration.environment.userID != 0 else { return false }
        if access(configuration.path, R_OK) != 0, errno == EACCES { return true }
        let sockets: [String?] = [configuration.settings?.server?.admin.socket, configuration.settings?.client?.admin.socket]
        return sockets.compactMap(\.self).contains { UnixSocket.probe($0) == .failed(EACCES) }
    }

    /// The first ten rows of a server's list that match.
    static func rows<Row: Decodable>(
        of resource: String, matching filter: String, _ daemon: DaemonFacts, timeout: Duration
    ) async -> Page<Row>? {
        let admin = AdminClient(socket: daemon.socket, timeout: timeout)
        let query = ListQuery(filter: filter, limit: 10)
        // The check `daemon` reports a daemon that does not answer.
        guard daemon.server != nil, let answer = try? await admin.list(resource, query), let total = answer.total,
            let rows: [Row] = try? AdminClient.decode(answer.body)
        else { return nil }
        return Page(rows: rows, total: total)
    }

    private static func state(_ role: Role, _ socket: String, _ timeout: Duration) async -> DaemonFacts.State {
        do {
            let status = try await AdminClient(socket: socket, timeout: timeout).status()
            let found: Role = if case .server = status { .server } else { .client }
            return found == role ? .running(status) : .unresponsive("\(socket) belongs to a \(found.rawValue)")
        } catch let error as OutdatedDaemon {
            return .outdated("\(error)")
        } catch let error as AdminClientError where error.exitCode == 77 {
            return .forbidden("\(error)")
        } catch {
            return [.absent, .stale].contains(UnixSocket.probe(socket)) ? .stopped : .unresponsive("\(error)")
        }
    }

    /// Reads the sysctls instead of trying an algorithm on a socket: root may use any, and would load its module by trying.
    static func resources(pid: Int32?, stateDirectory: String) -> ResourceFacts {
        func sysctl(_ name: String) -> [String] { Self.words(of: "/proc/sys/net/\(name)") }
        let conntrack = ["count", "max"].flatMap { sysctl("netfilter/nf_conntrack_\($0)") }.compactMap { Int($0) }
        return ResourceFacts(
            defaultCongestionControl: sysctl("ipv4/tcp_congestion_control").first,
            allowedCongestionControl: sysctl("ipv4/tcp_allowed_congestion_control"),
            availableCongestionControl: sysctl("ipv4/tcp_available_congestion_control"),
            descriptorLimit: pid.flatMap(Self.descriptorLimit),
            conntrack: conntrack.count == 2 ? .init(used: conntrack[0], limit: conntrack[1]) : nil,
            disk: StateDisk(stateDirectory))
    }

    private static func descriptorLimit(of pid: Int32) -> Int? {
        // A daemon in a container reports a PID that means another process here.
        guard let program = Self.words(of: "/proc/\(pid)/comm").first, program.hasPrefix("gotunnel") else { return nil }
        return Self.text(of: "/proc/\(pid)/limits")?.firstMatch(of: /Max open files +(\d+)/).flatMap { Int($0.1) }
    }

    static func text(of path: String) -> String? {
        // Which files exist depends on the kernel, and which can be read on the user.
        (try? SystemFiles().read(path, limit: 1 << 20)).map { String(decoding: $0.bytes, as: UTF8.self) }
    }

    private static func words(of path: String) -> [String] {
        Self.text(of: path)?.split(whereSeparator: \.isWhitespace).map(String.init) ?? []
    }
}
