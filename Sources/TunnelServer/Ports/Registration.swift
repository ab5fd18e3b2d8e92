import ClusterAPI
import Identity
import Logging
import NIOCore
import TunnelTransport
import TunnelWire

/// What one client has registered at this server: judged, published to the cluster, and answered. Bound to the client's loop.
final class Registration {
    /// One exposure as it stands.
    struct Entry {
        var declaration: ExposureDeclaration
        /// Why it is not in force; nil when it is, or while its target is down.
        var problem: String?
        /// The port that leads to it, its own or an assigned one.
        var port: UInt16?
        /// The rules do not allow it.
        var isForbidden = false
        /// When a port of its own was granted: milliseconds since 1970.
        fileprivate var claimedAt: UInt64?
        /// The leader was asked for a port.
        var request: UInt64?

        /// Whether a connection to it would reach the client.
        var isServed: Bool { self.problem == nil && self.declaration.isHealthy }
    }

    /// Whose it is.
    struct Client {
        var name: String
        var installation: WireID
        var instance: WireID
        var address: String
    }

    let peer: Client
    private let since: UInt64
    unowned let driver: SessionDriver
    let rules: Live<ServerRules>
    let directory: ClusterDirectory
    let logger: Logger
    private let ports: LoopPorts
    private(set) var table: [String: Entry] = [:]
    /// The first exposure beyond the limit. It is refused for all the rest, which keeps the answer short.
    private var surplus: String?
    /// What the leader said instead of giving this client another port.
    var refusal: String?
    /// When it is asked again.
    var retry: Scheduled<Void>?
    private var version: UInt64 = 0
    private(set) var isClosed = false
    private var hasRegistered = false
    /// What the client was told last, by exposure.
    private var told: [String: ExposureResult]?
    /// The client's first answer waits for the leader, for a while.
    private var isPatient = false
    private var isPatienceOver = false
    private var isSettlingPlanned = false

    var client: String { self.peer.name }

    /// - Parameter since: when the session began, in milliseconds since 1970.
    init(
        of client: Client, since: UInt64, driver: SessionDriver, rules: Live<ServerRules>, directory: ClusterDirectory,
        ports: LoopPorts, logger: Logger
    ) {
        self.peer = client
        self.since = since
        self.driver = driver
        self.rules = rules
        self.directory = directory
        self.ports = ports
        self.logger = logger
        self.publish()
    }

    /// By name.
    var entries: [Entry] { self.table.keys.sorted().compactMap { self.table[$0] } }

    // MARK: Registering

    /// Takes a registration: it replaces the one before, and REGISTERED answers it when it is known what became of it.
    func apply(_ register: Register) {
        guard !self.isClosed, register.version >= self.version else { return }
        self.version = register.version
        self.hasRegistered = true
        let exposures = Array(register.exposures.prefix(Limits.exposures))
        let wanted = Dictionary(exposures.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        self.surplus = register.exposures.dropFirst(Limits.exposures).first { wanted[$0.name] == nil }?.name
        self.directory.keepOnly(Array(wanted.values), of: self.client)
        for (name, entry) in self.table where wanted[name].map({ !$0.asksTheSame(as: entry.declaration) }) ?? true {
            self.drop(entry)
            self.table[name] = nil
        }
        for declaration in exposures where wanted[declaration.name] == declaration { self.adopt(declaration) }
        self.settle()
    }

    /// The version of the last registration, for the next process; nil: there was none.
    var frozenVersion: UInt64? { self.hasRegistered ? self.version : nil }

    var frozenExposures: [FrozenClient.Exposure] {
        self.entries.map { entry in
            FrozenClient.Exposure(
                name: entry.declaration.name, mappedPort: entry.declaration.mappedPort, isHealthy: entry.declaration.isHealthy,
                wantsPort: entry.declaration.wantsPort, claimedAt: entry.claimedAt)
        }
    }

    /// Takes what another process had registered. Who had a port first has it still.
    func thaw(_ exposures: [FrozenClient.Exposure], version: UInt64) {
        for exposure in exposures {
            let declaration = ExposureDeclaration(
                name: exposure.name, mappedPort: exposure.mappedPort, isHealthy: exposure.isHealthy, wantsPort: exposure.wantsPort
            )
            self.put(Entry(declaration: declaration, claimedAt: exposure.claimedAt))
        }
        self.apply(Register(version: version, exposures: self.entries.map(\.declaration)))
    }

    /// The rules changed: what was refused may be allowed now, and the other way round.
    func applyAgain() {
        guard self.hasRegistered else { return }
        self.refusal = nil
        self.apply(Register(version: self.version, exposures: self.entries.map(\.declaration)))
    }

    /// Why the client may not expose this, as the rules are now; nil: it may.
    func prohibition(of exposure: String) -> String? {
        self.prohibition(of: exposure, on: self.table[exposure]?.declaration.requestedPort ?? RequestedPort.none)
    }

    private func prohibition(of exposure: String, on port: RequestedPort) -> String? {
        let policy = self.rules.current.policy
        guard case .refused(let reason) = policy.mayExpose(name: exposure, port: port, client: self.client) else { return nil }
        return reason
    }

    /// The session is over.
    func close() {
        self.isClosed = true
        for entry in self.table.values { self.drop(entry) }
        self.table = [:]
        self.directory.publish(client: self.client, nil)
    }

    private func drop(_ entry: Entry) {
        if let request = entry.request { self.directory.withdraw(request) }
        if let port = entry.wantedPort { self.ports.note(port, claimedBy: self.holder(of: entry), false) }
    }

    private func adopt(_ declaration: ExposureDeclaration) {
        var entry = self.table[declaration.name] ?? Entry(declaration: declaration)
        entry.declaration = declaration
        self.judge(&entry)
        self.put(entry)
    }

    /// Puts an entry in its place. The loop tells of what happens to its port.
    func put(_ entry: Entry) {
        let before = self.table.updateValue(entry, forKey: entry.declaration.name)?.wantedPort
        guard before != entry.wantedPort else { return }
        if let before { self.ports.note(before, claimedBy: self.holder(of: entry), false) }
        if let port = entry.wantedPort { self.ports.note(port, claimedBy: self.holder(of: entry), true) }
    }

    func holder(of entry: Entry) -> PortHolder {
        PortHolder(client: self.client, exposure: entry.declaration.name)
    }

    /// Whether the exposure may be, and which port it has.
    private func judge(_ entry: inout Entry) {
        let holder = self.holder(of: entry)
        entry.problem = self.prohibition(of: holder.exposure, on: entry.declaration.requestedPort)
        entry.isForbidden = entry.problem != nil
        entry.port = nil
        if entry.isForbidden {
            entry.claimedAt = nil
            if let request = entry.request { self.directory.withdraw(request) }
            entry.request = nil
        } else if let port = entry.declaration.mappedPort {
            self.claim(port, for: holder, &entry)
        } else if entry.declaration.wantsPort {
            entry.port = self.directory.assignedPort(of: holder)
            if entry.port == nil {
                entry.problem = self.refusal ?? "waiting for the leader of the servers to give it a port"
            }
        }
    }

    private func claim(_ port: UInt16, for holder: PortHolder, _ entry: inout Entry) {
        let directory = self.directory
        if let conflict = directory.conflict(on: port, for: holder) {
            entry.problem = conflict
            entry.claimedAt = nil
            return
        }
        entry.port = port
        entry.claimedAt = entry.claimedAt ?? directory.claimedAt(port, by: holder) ?? WallClock.milliseconds
    }

    /// Who holds the ports of these exposures may be another now: a claim made elsewhere at the same time, or an assignment.
    func portsChanged(of exposures: Set<String>) {
        guard !self.isClosed, self.hasRegistered else { return }
        var isNews = false
        for name in exposures.sorted() {
            guard var entry = self.table[name], entry.request == nil else { continue }
            let before = (entry.problem, entry.port)
            self.judge(&entry)
            if before != (entry.problem, entry.port) { isNews = true }
            self.put(entry)
        }
        if isNews { self.settle() }
    }

    // MARK: Telling

    /// What follows from the table as it is now.
    private func settle() {
        self.askForPorts()
        self.publish()
        self.answerWhenSettled()
    }

    /// The same once for all that the loop has to do now: a thousand ports may be given out, or bound, at a time.
    func settleSoon() {
        guard !self.isSettlingPlanned else { return }
        self.isSettlingPlanned = true
        self.driver.environment.eventLoop.assumeIsolated().execute { [weak self] in
            guard let self else { return }
            self.isSettlingPlanned = false
            if !self.isClosed { self.settle() }
        }
    }

    /// Tells the other servers.
    private func publish() {
        let exposures = self.entries.filter(\.isPublished).map { entry in
            ExposureRecord(
                name: entry.declaration.name, port: entry.recordedPort,
                isHealthy: entry.declaration.isHealthy && (entry.problem == nil || entry.request != nil))
        }
        self.directory.publish(
            client: self.client,
            ClientRecord(
                installation: self.peer.installation, instance: self.peer.instance, address: self.peer.address,
                since: self.since, exposures: exposures))
    }

    /// Answers the client when every port is bound here, or is not.
    private func answerWhenSettled() {
        let version = self.version
        // The leader answers in a moment, as a rule; only if it does not, the client is told to wait.
        if self.table.values.contains(where: { $0.request != nil }), !self.isPatienceOver {
            guard !self.isPatient else { return }
            self.isPatient = true
            self.driver.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(2)) { [weak self] in
                guard let self, !self.isClosed else { return }
                self.isPatienceOver = true
                self.answerWhenSettled()
            }
            return
        }
        let open = self.entries.filter { $0.isServed }.compactMap(\.port)
        guard !open.isEmpty else { return self.answer(version) }
        // The loop hears of its ports in a moment; what is asked behind that comes after it.
        self.driver.environment.eventLoop.assumeIsolated().execute {
            var left = open.count
            for port in open {
                self.ports.whenSettled(port) {
                    left -= 1
                    if left == 0 { self.answer(version) }
                }
            }
        }
    }

    private func answer(_ version: UInt64) {
        guard !self.isClosed, version == self.version else { return }
        let tooMany = "a client may have \(Limits.exposures) exposures: this one and those after it are ignored; remove some"
        var results = self.entries.map(self.result)
        if let name = self.surplus { results.append(ExposureResult(name: name, mappedPort: nil, problem: tooMany)) }
        self.told = Dictionary(results.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        self.driver.send(.registered(Registered(version: version, results: results)))
    }

    private func result(of entry: Entry) -> ExposureResult {
        ExposureResult(name: entry.declaration.name, mappedPort: entry.wantedPort, problem: self.problem(of: entry))
    }

    /// Whether the port of an exposure is bound here is known, or has changed: the client is told if that is news.
    func portSettled(of exposure: String) {
        guard let told = self.told, let entry = self.table[exposure], told[exposure] != self.result(of: entry) else { return }
        self.settleSoon()
    }

    /// Why an exposure is not in force at this server.
    func problem(of entry: Entry) -> String? {
        entry.problem ?? (entry.declaration.isHealthy ? entry.port.flatMap { self.ports.problem(with: $0) } : nil)
    }
}

extension Registration.Entry {
    /// The port that leads to it, or should.
    fileprivate var wantedPort: UInt16? { self.port ?? self.declaration.mappedPort }

    /// Whether the other servers are told of it. They listen on a picked port until they hear that there is no use in it, and the
    /// leader takes none back from a client that wants one.
    fileprivate var isPublished: Bool { self.problem == nil || self.declaration.wantsPort }

    fileprivate var recordedPort: ExposureRecord.Port {
        if self.declaration.wantsPort { return .assigned }
        guard let port = self.port, let claimedAt = self.claimedAt else { return .none }
        return .fixed(port, claimedAt: claimedAt)
    }
}

extension ExposureDeclaration {
    fileprivate var requestedPort: RequestedPort {
        if let port = self.mappedPort { .fixed(port) } else { self.wantsPort ? .picked : .none }
    }

    fileprivate func asksTheSame(as other: ExposureDeclaration) -> Bool {
        self.mappedPort == other.mappedPort && self.wantsPort == other.wantsPort
    }
}
