import Addresses
import Daemon
import Logging
import NIOCore
import Observability
import Settings
import Support
import TunnelTransport
import TunnelWire

/// The egress listener's connections on one event loop. It keeps serving during a drain, because every webhook call of this
/// controller's apiserver depends on it. Bound to the loop.
final class EgressService: ConnectDelegate {
    let environment: TransportEnvironment
    private let rules: Live<ServerRules>
    private let table: ClusterMap
    private let sessions: PerLoop<SessionTable>
    private let metrics: EgressMetrics
    private let logger: Logger
    private var splices: [ObjectIdentifier: Splice] = [:]
    /// Requests that are not answered yet.
    private(set) var pendingCount = 0
    private let failureLog = OncePer(interval: .seconds(60))

    init(
        rules: Live<ServerRules>, table: ClusterMap, sessions: PerLoop<SessionTable>, metrics: EgressMetrics,
        environment: TransportEnvironment, logger: Logger
    ) {
        self.rules = rules
        self.table = table
        self.sessions = sessions
        self.metrics = metrics
        self.environment = environment
        self.logger = logger
    }

    var connectionCount: Int { self.splices.count + self.pendingCount }

    func connect(to text: String, for request: ConnectHandler) {
        guard let target = HostPort(text) else {
            self.reject(request, target: text, ConnectError(400, "the target is not host:port"))
            return
        }
        guard self.environment.budget.pressure == .none else {
            self.reject(request, target: text, ConnectError(503, "the server's memory budget is nearly exhausted"))
            return
        }
        self.pendingCount += 1
        self.dial(target, source: request.source) { result in
            self.pendingCount -= 1
            switch result {
            case .failure(let error): self.reject(request, target: text, error)
            case .success(let connected):
                guard let caller = request.accept() else { return connected.socket.abandon() }
                self.metrics.countRequest(status: 200)
                let open = Open(destination: .address(host: "\(target.host)", port: UInt16(target.port)), source: request.source)
                self.start(Splice(caller, connected.socket, for: open, environment: self.environment))
            }
        }
    }

    /// Opens and closes a connection as a request would. `completion` gets the path that it took.
    func test(_ target: HostPort, completion: @escaping (Result<String, ConnectError>) -> Void) {
        self.dial(target, source: "open-test") { result in
            (try? result.get())?.socket.abandon()
            completion(result.map(\.path))
        }
    }

    private func dial(
        _ target: HostPort, source: String, completion: @escaping (Result<EgressDial.Connected, ConnectError>) -> Void
    ) {
        EgressDial(
            to: target, source: source, rules: self.rules, table: self.table, sessions: self.sessions,
            environment: self.environment,
            completion: completion
        ).start()
    }

    func start(_ splice: Splice) {
        self.splices[ObjectIdentifier(splice)] = splice
        self.metrics.connections.add(1, ordering: .relaxed)
        splice.start { splice in
            self.splices[ObjectIdentifier(splice)] = nil
            self.metrics.connections.subtract(1, ordering: .relaxed)
        }
    }

    /// Hands the connections over, two for each request.
    func freeze() -> [FrozenConnection] { Array(self.splices.values).flatMap { $0.freeze() } }

    func stop() {
        for splice in Array(self.splices.values) { splice.abort() }
    }

    func rejected(_ error: ConnectError, source: String) { self.note(error, target: "none", source: source) }

    private func reject(_ request: ConnectHandler, target: String, _ error: ConnectError) {
        self.note(error, target: PrintableText.clean(target), source: request.source)
        request.reject(error)
    }

    private func note(_ error: ConnectError, target: String, source: String) {
        self.metrics.countRequest(status: error.status)
        guard let suppressed = self.failureLog.admit(kind: "\(error.status)", source: target) else { return }
        self.logger.warning(
            "egress request failed",
            metadata: [
                "target": "\(target)", "source": "\(source)", "code": "\(error.status)", "reason": "\(error.reason)",
                "suppressed": "\(suppressed)",
            ])
    }
}
