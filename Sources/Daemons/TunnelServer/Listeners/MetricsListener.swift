import Addresses
import AdminServer
import Daemon
import Instruments
import Logging
import NIOCore
import Settings
import Support
import Synchronization

/// Serves `/metrics` as `metrics` in the cluster settings says, and follows its changes.
final class MetricsListener: Sendable {
    private let settings: Live<ServerSettings>
    private let clusterSettings: Live<AppliedSettings>
    private let problem: Live<String?>
    private let inherited: InheritedSockets?
    private let logger: Logger
    private let listener = Mutex<AdminListener?>(nil)

    /// - Parameter problem: told why the port is closed although the settings ask for it.
    init(
        settings: Live<ServerSettings>, clusterSettings: Live<AppliedSettings>, problem: Live<String?>,
        inherited: InheritedSockets?, logger: Logger
    ) {
        self.settings = settings
        self.clusterSettings = clusterSettings
        self.problem = problem
        self.inherited = inherited
        self.logger = logger
    }

    private var wanted: MetricsSettings? { self.clusterSettings.current.settings.metrics }

    /// Runs until it is cancelled. A port that cannot be bound is tried again.
    func run() async {
        repeat {
            if let metrics = self.wanted { await self.serve(metrics) } else { self.report(nil) }
        } while await Task.pause(for: .seconds(1))
    }

    /// Returns the socket for the next process.
    func freeze() -> HandoffListener? { self.listener.withLock { $0?.duplicate() }.map { HandoffListener(.metrics, $0) } }

    /// Any change ends it, and with it the connections that a former source keeps alive.
    private func serve(_ metrics: MetricsSettings) async {
        guard let listener = self.bind(metrics) else { return }
        self.report(nil)
        self.listener.withLock { $0 = listener }
        let admits: @Sendable (SocketAddress?) -> Bool = { caller in
            guard let text = caller?.ipAddress, let source = IPAddress(text) else { return false }
            return self.wanted?.admits(source) ?? false
        }
        let server = AdminServer(metrics: .process, listener: listener, admits: admits, logger: self.logger)
        // Detached, so that a graceful shutdown does not reach it: a drain is worth watching.
        let serving: Task<Void, any Error> = Task.detached { try await server.run() }
        while self.wanted == metrics, await Task.pause(for: .seconds(1)) {}
        self.listener.withLock { $0 = nil }
        serving.cancel()
        _ = await serving.result
    }

    private func bind(_ metrics: MetricsSettings) -> AdminListener? {
        if let conflict = metrics.conflict(with: self.settings.current) {
            self.report(conflict)
            return nil
        }
        let address: HostPort = metrics.address
        do {
            let place = try SocketAddress(ipAddress: "\(address.host)", port: address.port)
            if let socket = self.inherited?.take(.metrics, at: place) { return try AdminListener.inherited(socket.descriptor) }
            return try AdminListener.tcp(address, key: "metrics.port")
        } catch {
            self.report("\(error)")
            return nil
        }
    }

    private func report(_ problem: String?) {
        guard problem != self.problem.current else { return }
        self.problem.replace(with: problem)
        if let problem { self.logger.error("metrics port cannot listen; it is tried again", metadata: ["reason": "\(problem)"]) }
    }
}

extension MetricsSettings {
    /// Why a server must not take this port: its own listener or a part of Kubernetes could not start then. A service may lead to it.
    func conflict(with settings: ServerSettings) -> String? {
        var bare: ServerSettings = settings
        bare.services = []
        return bare.protectedPorts(localHosts: [])[UInt16(clamping: self.port)].map {
            "metrics.port: \(self.port) is a port of \($0) on \(settings.name); choose another, such as 17090"
        }
    }
}
