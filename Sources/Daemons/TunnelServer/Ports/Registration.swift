import ClusterAPI
import Daemon
import Identity
import Logging
import NIOCore
import TunnelTransport
import TunnelWire

/// One client's exposures on this server: validates them, publishes them to the cluster and answers the client. Bound to the
/// client's loop.
final class Registration {
    /// The state of one exposure.
    struct Entry {
        var declaration: ExposureDeclaration
        /// Why it is not active; nil if it is, or if only its target is down.
        var problem: String?
        /// The exposure's fixed or dynamic port.
        var port: ListenPort?
        /// The rules do not allow it.
        var isForbidden = false
        /// When its fixed port was granted, in milliseconds since 1970.
        fileprivate var claimedAt: UInt64?
        /// The id of its pending request to the leader.
        var request: UInt64?

        /// Whether a connection to it would reach the client.
        var isServed: Bool { self.problem == nil && self.declaration.isOpen }
    }

    struct Client {
        var name: String
        var installation: WireID
        var instance: WireID
        var address: String
        var credential: ClientCredential?
    }

    private(set) var peer: Client
    let since: UInt64
    unowned let driver: SessionDriver
    let rules: Live<ServerRules>
    let directory: ClusterDirectory
    let logger: Logger
    private let ports: LoopPorts
    private(set) var table: [String: Entry] = [:]
    /// The first exposure beyond the limit. Only that one is reported, which keeps the answer short.
    private var surplus: String?
    /// The leader's reason for refusing this client another port.
    var refusal: String?
    /// Repeats the refused request.
    var retry: Scheduled<Void>?
    private var version: UInt64 = 0
    private(set) var isClosed = false
    private var hasRegistered = false
    /// The results last sent to the client, by exposure.
    private var told: [String: ExposureResult]?
    /// The client's first answer is held back until the leader answers or a timeout passes.
    private var isWaitingForLeader = false
    private var hasLeaderTimedOut = false
    private var isSettlingPlanned = false

    var client: String { self.peer.name }

    /// - Parameter since: when the session got the name, in milliseconds since 1970.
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
    }

    var entries: [Entry] { self.table.keys.sorted().compactMap { self.table[$0] } }

    // MARK: Registering

    /// Replaces the previous registration. REGISTERED is sent once the outcome is known.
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

    var frozenExposures: [FrozenClient.Exposure] {
        self.entries.map { FrozenClient.Exposure($0.declaration, claimedAt: $0.claimedAt) }
    }

    /// Restores the previous process's registration, with the original claim times.
    func thaw(_ exposures: [FrozenClient.Exposure], version: UInt64) {
        for exposure in exposures { self.put(Entry(declaration: exposure.declaration, claimedAt: exposure.claimedAt)) }
        self.apply(Register(version: version, exposures: self.entries.map(\.declaration)))
    }

    /// Validates the exposures again after the rules have changed.
    func applyAgain() {
        guard self.hasRegistered else { return }
        self.refusal = nil
        self.apply(Register(version: self.version, exposures: self.entries.map(\.declaration)))
    }

    /// Why the current rules forbid this exposure; nil if they allow it.
    func prohibition(of exposure: String) -> String? {
        self.prohibition(of: exposure, self.table[exposure]?.declaration)
    }

    private func prohibition(of exposure: String, _ declaration: ExposureDeclaration?) -> String? {
        let port = declaration?.requestedPort ?? RequestedPort.none
        let access = self.rules.current.access(to: exposure, port: port, bind: declaration?.listener.bind, of: self.client)
        return if case .refused(let reason) = access { reason } else { nil }
    }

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
        self.evaluate(&entry)
        self.put(entry)
    }

    /// Stores an entry and subscribes to changes of its port.
    func put(_ entry: Entry) {
        let before = self.table.updateValue(entry, forKey: entry.declaration.name)?.wantedPort
        guard before != entry.wantedPort else { return }
        if let before { self.ports.note(before, claimedBy: self.holder(of: entry), false) }
        if let port = entry.wantedPort { self.ports.note(port, claimedBy: self.holder(of: entry), true) }
    }

    func holder(of entry: Entry) -> PortHolder {
        PortHolder(client: self.client, exposure: entry.declaration.name)
    }

    /// Checks an exposure against the rules and determines its port.
    private func evaluate(_ entry: inout Entry) {
        let holder = self.holder(of: entry)
        entry.problem = self.prohibition(of: holder.exposure, entry.declaration)
        entry.isForbidden = entry.problem != nil
        entry.port = nil
        if entry.isForbidden {
            entry.claimedAt = nil
            if let request = entry.request { self.directory.withdraw(request) }
            entry.request = nil
        } else if let port = entry.declaration.listenPort {
            self.claim(port, for: holder, &entry)
        } else if entry.declaration.wantsPort {
            entry.port = self.directory.assignedPort(of: holder).map { ListenPort($0) }
            if entry.port == nil {
                entry.problem = self.refusal ?? PortProblem.awaitsLeaderText
            }
        }
    }

    private func claim(_ port: ListenPort, for holder: PortHolder, _ entry: inout Entry) {
        let directory = self.directory
        if let conflict = directory.conflict(on: port, for: holder, bind: entry.declaration.listener.bind) {
            entry.problem = conflict
            entry.claimedAt = nil
            return
        }
        entry.port = port
        entry.claimedAt = entry.claimedAt ?? directory.claimedAt(port, by: holder) ?? WallClock.milliseconds
    }

    /// The ports of these exposures may have another holder, after a concurrent claim on another server or an assignment.
    func portsChanged(of exposures: Set<String>) {
        guard !self.isClosed, self.hasRegistered else { return }
        var hasChanged = false
        for name in exposures.sorted() {
            guard var entry = self.table[name], entry.request == nil else { continue }
            let before = (entry.problem, entry.port)
            self.evaluate(&entry)
            if before != (entry.problem, entry.port) { hasChanged = true }
            self.put(entry)
        }
        if hasChanged { self.settle() }
    }

    // MARK: Publishing and answering

    /// Acts on the current table.
    private func settle() {
        self.askForPorts()
        self.publish()
        self.answerWhenSettled()
    }

    /// Coalesces calls of `settle` within one loop tick: a thousand ports may be assigned or bound at a time.
    func settleSoon() {
        guard !self.isSettlingPlanned else { return }
        self.isSettlingPlanned = true
        self.driver.environment.eventLoop.assumeIsolated().execute { [weak self] in
            guard let self else { return }
            self.isSettlingPlanned = false
            if !self.isClosed { self.settle() }
        }
    }

    func publish() {
        let exposures = self.entries.filter(\.isPublished).map { entry -> ExposureRecord in
            let isGranted: Bool = entry.problem == nil || entry.request != nil
            var record = ExposureRecord(
                name: entry.declaration.name, port: entry.recordedPort, isHealthy: entry.declaration.isHealthy && isGranted,
                listener: entry.declaration.listener)
            record.staysOpen = entry.declaration.staysOpen && isGranted
            return record
        }
        self.directory.publish(
            client: self.client,
            ClientRecord(
                installation: self.peer.installation, instance: self.peer.instance, address: self.peer.address,
                since: self.since, exposures: exposures, credential: self.peer.credential))
    }

    func setCredential(_ credential: ClientCredential) {
        if credential != self.peer.credential {
            self.peer.credential = credential
            self.publish()
        }
    }

    /// Answers the client once binding has succeeded or failed for every port.
    private func answerWhenSettled() {
        let version = self.version
        // The leader normally answers at once. The client is told that it is waiting only after a timeout.
        if self.table.values.contains(where: { $0.request != nil }), !self.hasLeaderTimedOut {
            guard !self.isWaitingForLeader else { return }
            self.isWaitingForLeader = true
            self.driver.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(2)) { [weak self] in
                guard let self, !self.isClosed else { return }
                self.hasLeaderTimedOut = true
                self.answerWhenSettled()
            }
            return
        }
        let open = self.entries.filter { $0.isServed }.compactMap(\.port)
        guard !open.isEmpty else {
            self.answer(version)
            return
        }
        // Queued behind the notification that makes this loop bind the ports.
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
        let tooMany =
            "a client may have at most \(Limits.exposures) exposures: this one and those after it are ignored; remove some"
        var results = self.entries.map(self.result)
        if let name = self.surplus { results.append(ExposureResult(name: name, mappedPort: nil, problem: tooMany)) }
        self.told = Dictionary(results.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        self.driver.send(
            .registered(Registered(version: version, results: results, defaultAddress: self.rules.current.bind.defaultAddress)))
    }

    private func result(of entry: Entry) -> ExposureResult {
        ExposureResult(name: entry.declaration.name, mappedPort: entry.wantedPort?.number, problem: self.problem(of: entry))
    }

    /// Binding an exposure's port has succeeded or failed: tells the client if its result has changed.
    func portSettled(of exposure: String) {
        guard let told = self.told, let entry = self.table[exposure], told[exposure] != self.result(of: entry) else { return }
        self.settleSoon()
    }

    /// Why an exposure is not active on this server.
    func problem(of entry: Entry) -> String? {
        entry.problem ?? (entry.declaration.isOpen ? entry.port.flatMap { self.ports.problem(with: $0) } : nil)
    }
}

extension Registration.Entry {
    /// The port that it has or asks for.
    var wantedPort: ListenPort? { self.port ?? self.declaration.listenPort }

    /// An exposure with a dynamic port is published even if it has a problem: other servers keep listening until they learn that
    /// it is unhealthy, and the leader does not reclaim the port of a registered exposure.
    fileprivate var isPublished: Bool { self.problem == nil || self.declaration.wantsPort }

    fileprivate var recordedPort: ExposureRecord.Port {
        if self.declaration.wantsPort { return .assigned }
        guard let port = self.port, let claimedAt = self.claimedAt else { return .none }
        return .fixed(port.number, claimedAt: claimedAt)
    }
}

extension ExposureDeclaration {
    fileprivate var requestedPort: RequestedPort {
        if let port = self.mappedPort { .fixed(port) } else { self.wantsPort ? .picked : .none }
    }

    fileprivate func asksTheSame(as other: ExposureDeclaration) -> Bool {
        self.listenPort == other.listenPort && self.wantsPort == other.wantsPort
    }
}
