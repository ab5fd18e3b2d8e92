import Addresses
import AdminClient
import AdminModel
import Glibc
import Identity
import Settings
import Support

/// Writes a daemon's files, starts it and waits until it works: the common part of `init` and `join`.
package struct SetupPlan: Sendable {
    private static let startTimeout = Duration.seconds(60)
    private static let resumeTimeout: Duration = .seconds(5)

    package let record: SetupRecord
    /// Nil unless a controller gives up an address.
    package private(set) var move: ControllerMove?
    private let existing: Installation
    let configuration: ConfigurationChange
    private let secret: String
    /// Nil for a worker that is not dialled.
    private var listen: HostPort?
    private var mayBootstrap = false
    private var setsUpNodeNetwork: Bool = false
    private var isRestartDue: Bool = false
    private var proxyPassword: Secret?
    private var websocketCA: String?
    private var etcdFiles: [EtcdProfile.File: String] = [:]

    /// Plans `gotunnelctl init`.
    /// - Parameter newSecret: the cluster secret, unless the machine has one.
    package static func initialise(
        _ existing: Installation, name: String, addresses: ControllerAddresses, kubernetes: Bool, newSecret: String,
        etcd: EtcdProfile? = nil, mode: KubernetesMode = KubernetesMode()
    ) throws(SetupError) -> SetupPlan {
        guard existing.record?.origin == nil, existing.pendingJoin == nil else {
            throw SetupError(.configuration, "this machine has joined a cluster; to start a new one, run gotunnelctl leave first")
        }
        // Dropping the egress socket would cut the apiserver off from its kubelets.
        var record = SetupRecord(name: name, addresses: [], kubernetes: kubernetes || existing.hasKubernetes)
        record.mode = mode
        // The operator may have removed the keys since an earlier run.
        let edited: ServerSettings? = kubernetes ? existing.editedSettings?.server : nil
        let isLacking: Bool =
            if let edited { edited.kubernetes == nil || (edited.egress == nil && mode.hasEgress) } else { false }
        let keys: Set<String> = Set(["server.kubernetes.kubeconfig"] + (mode.hasEgress ? ["server.egress.socket"] : []))
        var plan = try controller(
            existing, record: record, addresses: addresses, secret: existing.secret ?? newSecret, etcd: etcd,
            explicit: isLacking ? keys : [])
        // An interrupted run leaves this very configuration without a record.
        if existing.record == nil, let found = existing.configuration, found != plan.configuration.text {
            throw existing.handWritten
        }
        // Only once: a later run must not let a controller that has lost its state bootstrap a second cluster.
        plan.mayBootstrap = existing.record == nil && !existing.hasClusterState && etcd == nil
        plan.setsUpNodeNetwork = mode.nodeNetwork != nil && existing.hasNodeNetwork != true
        return plan
    }

    /// - Parameter etcd: nil keeps the engine of an earlier run.
    package static func controller(
        _ existing: Installation, record: SetupRecord, addresses: ControllerAddresses, secret: String, etcd: EtcdProfile? = nil,
        explicit: Set<String> = []
    ) throws(SetupError) -> SetupPlan {
        guard existing.secret == nil || existing.secret == secret else {
            throw SetupError(
                .configuration, "\(existing.secretPath) is another cluster's secret; move it away, then repeat this command")
        }
        var record = record
        record.controller = addresses.options
        record.etcd = etcd?.redacted ?? existing.record?.etcd
        var earlier: String?
        if let old = existing.record, let options = old.controller {
            earlier = ConfigurationText.server(old, try ControllerAddresses(options), on: existing.machine)
        }
        let change = try ConfigurationChange(
            existing, earlier: earlier, generated: ConfigurationText.server(record, addresses, on: existing.machine),
            explicit: explicit.union(addresses.givenKeys).union(existing.networkKeys(unless: record)))
        var plan = SetupPlan(existing, record: record, configuration: change, secret: secret)
        plan.listen = addresses.listen
        plan.move = ControllerMove(existing, to: addresses)
        plan.etcdFiles = etcd?.files ?? [:]
        return plan
    }

    /// - Parameters:
    ///   - proxy: nil keeps that of an earlier run.
    ///   - websocketCA: PEM text; nil keeps that of an earlier run.
    ///   - explicit: the keys that the command's options name.
    package static func worker(
        _ existing: Installation, record: SetupRecord, token: String, proxy: ProxySettings? = nil, websocketCA: String? = nil,
        explicit: Set<String> = []
    ) throws(SetupError) -> SetupPlan {
        var record = record
        record.proxy = proxy.map(\.text) ?? existing.record?.proxy
        record.hasWebSocketCA = websocketCA == nil ? existing.record?.hasWebSocketCA : true
        let password = proxy.map(\.password) ?? existing.proxyPassword
        let machine = existing.machine
        let change = try ConfigurationChange(
            existing,
            earlier: existing.record.map {
                ConfigurationText.client($0, hasProxyPassword: existing.proxyPassword != nil, on: machine)
            },
            generated: ConfigurationText.client(record, hasProxyPassword: password != nil, on: machine),
            explicit: explicit.union(existing.networkKeys(unless: record)))
        var plan = SetupPlan(existing, record: record, configuration: change, secret: token)
        plan.proxyPassword = password
        plan.websocketCA = websocketCA
        plan.listen = record.listen == existing.record?.listen ? existing.dialledListen : record.listen.flatMap { HostPort($0) }
        return plan
    }

    private init(_ existing: Installation, record: SetupRecord, configuration: ConfigurationChange, secret: String) {
        var record = record
        record.checksum = configuration.isGenerated ? SetupRecord.checksum(of: configuration.text) : existing.record?.checksum
        self.record = record
        self.existing = existing
        self.configuration = configuration
        self.secret = secret
    }

    /// The worker's former name, if it joins under a new one.
    package var formerName: String? { existing.record.flatMap { $0.name == record.name ? nil : $0.name } }

    var keepsCredential: Bool { existing.secret == secret && existing.record?.name == record.name }

    /// Whether a worker has a new token, and its old one may still be valid.
    private var replacesToken: Bool {
        existing.role == .client && existing.record?.name == record.name && PendingJoin(existing.pendingJoin)?.token == secret
    }

    /// Whether the daemon runs with these files afterwards. If not, the operator has to start or restart it.
    package var leavesDaemonRunning: Bool {
        if replacesToken && existing.isRunning { return true }
        let isCurrent = existing.secret == secret && existing.configuration == configuration.text
        return existing.machine.usesSystemd || (existing.isRunning && isCurrent && existing.proxyPassword == proxyPassword)
    }

    package var firewallNeeds: FirewallNeeds {
        // The operator may have chosen another mark.
        let edited = existing.editedSettings
        var intercept =
            (existing.role == .server ? edited?.server?.kubernetes?.intercept : edited?.client?.kubernetes?.intercept)
            ?? InterceptSettings(includesApiserver: existing.role == .client && record.kubernetes && record.nodeIP == nil)
        intercept.includesPods = record.podNetwork != nil
        // Also while direct links are off, so that the cluster setting alone turns them on.
        let client: ClientSettings? = try? existing.clientSettings(in: .current(environment: [:]))
        let direct: HostPort? =
            record.nodeNetwork == nil || client?.kubernetes?.allowsDirectLinks == false
            ? nil : record.directListen.flatMap { HostPort($0) } ?? client?.listen
        return FirewallNeeds(
            listen: listen ?? direct, intercepting: intercept, nodeNetwork: record.nodeNetwork == nil ? nil : existing.role)
    }

    /// A command that was interrupted between its files and the restart leaves a daemon that is older than its record.
    package mutating func checkForMissedRestart() async {
        var file = stat()
        // A daemon that does not answer is started, or reported, by the steps.
        guard existing.machine.usesSystemd, stat(existing.machine.record(of: existing.role), &file) == 0,
            let started = try? await admin.status().process.startedAt
        else { return }
        let written = Timestamp(milliseconds: Int64(file.st_mtim.tv_sec) * 1_000 + Int64(file.st_mtim.tv_nsec) / 1_000_000)
        isRestartDue = started < written && written <= .now()
    }

    /// Asks the servers to end the token that this one replaces.
    package var revokeOldToken: @Sendable (_ newToken: String) async throws -> Outcome = { _ in .unchanged }

    /// - Parameter hasFallback: whether a `SetupFallback` will judge the result.
    package func steps(with extra: ExtraSteps = ExtraSteps(), hasFallback: Bool = false) throws -> [Step] {
        var change: [Step] = try fileSteps(with: extra.before) + startSteps
        var rest: [Step] = leavesDaemonRunning ? [wait] : []
        // Only the whole wait shows whether a worker's new files get a link. A server's have passed once it has started.
        if hasFallback, existing.role == .client {
            change += rest
            rest = []
        }
        // Halfway, a running daemon may have a closed port, or files that nothing has tried.
        if existing.machine.usesSystemd, existing.isRunning { change = [.uninterrupted(change)] }
        return extra.first + change + rest + revocationSteps + (leavesDaemonRunning ? extra.after : [])
    }

    private func fileSteps(with extra: [Step]) throws -> [Step] {
        let machine = existing.machine
        let role = existing.role
        var steps: [Step] = []
        if formerName != nil {
            // A stop, because a restart would hand the former name's sessions over. The id may be a cloned disk's.
            steps += [.disable([machine.unit(of: role)]), .remove("\(existing.stateDirectory)/\(InstallationID.fileName)")]
        }
        steps += [
            .directory(machine.secretsDirectory, mode: 0o700),
            .file(existing.secretPath, contents: secret + "\n", mode: 0o600, ifDifferent: role == .server ? .keep : .replace),
        ]
        if let websocketCA { steps.append(.file(machine.websocketCA, contents: websocketCA, mode: 0o600, ifDifferent: .replace)) }
        steps += configuration.steps
        steps += markers
        if let proxyPassword {
            steps.append(
                .file(machine.proxyPassword, contents: proxyPassword.reveal() + "\n", mode: 0o600, ifDifferent: .replace))
        } else if existing.proxyPassword != nil, !configuration.text.contains(machine.proxyPasswordName) {
            steps.append(.remove(machine.proxyPassword))
        }
        if machine.usesSystemd, let listen, listen.port < 1_024 {
            steps.append(
                .file(machine.lowPortDropIn(of: role), contents: ConfigurationText.lowPortDropIn, mode: 0o644, ifDifferent: .keep)
            )
        }
        steps += EtcdProfile.File.allCases.compactMap { file in
            etcdFiles[file].map { .file(machine.secret(file), contents: $0, mode: 0o600, ifDifferent: .replace) }
        }
        // The record comes after all other files: once it exists, a second run does not ask the servers again.
        steps += extra
        steps.append(.file(machine.record(of: role), contents: try record.text, mode: 0o644, ifDifferent: .replace))
        if existing.pendingJoin != nil, !replacesToken { steps.append(.remove(machine.pendingJoin(of: role))) }
        return steps
    }

    /// What only the server's first start after this command is to do.
    private var markers: [Step] {
        let directory: String = existing.stateDirectory
        var files: [(path: String, contents: String)] = []
        if mayBootstrap { files.append(("\(directory)/\(BootstrapPermit.fileName)", BootstrapPermit.contents)) }
        if setsUpNodeNetwork { files += InitDefault.allCases.map { ($0.marker(in: directory), $0.markerContents) } }
        guard !files.isEmpty else { return [] }
        return [.directory(directory, mode: 0o700)]
            + files.map { .file($0.path, contents: $0.contents, mode: 0o600, ifDifferent: .keep) }
    }

    private var startSteps: [Step] {
        let unit: String = existing.machine.unit(of: existing.role)
        if existing.machine.usesSystemd { return [.enable([unit]), .start(unit, isOutdated: replacesToken || isRestartDue)] }
        return replacesToken && existing.isRunning ? [.task("restart \(unit) in place", restartInPlace)] : []
    }

    /// An old token ends only once the daemon works with the new one. Until then the pending join stays, so that a repeated
    /// command continues here.
    private var revocationSteps: [Step] {
        guard replacesToken else { return [] }
        let revocation = Step.task("revoke the old token") {
            await awaitResumedSessions()
            return try await revokeOldToken(secret)
        }
        return [revocation, .remove(existing.machine.pendingJoin(of: .client))]
    }

    private var admin: AdminClient { AdminClient(socket: existing.machine.adminSocket(of: existing.role), timeout: .seconds(5)) }

    private func restartInPlace() async throws -> Outcome {
        let admin = AdminClient(socket: admin.socket)
        let before: ProcessStatus = try await admin.status().process
        _ = try await admin.upgrade()
        _ = try await admin.successor(of: before)
        return .done
    }

    /// A session that has not resumed with the new token would end with the old one. Its server may be down, though.
    private func awaitResumedSessions() async {
        let deadline: ContinuousClock.Instant = .now + Self.resumeTimeout
        while .now < deadline, case .client(let status)? = try? await admin.status(), status.sessions.waiting > 0 {
            await Task.pause(for: .milliseconds(100))
        }
    }

    private var wait: Step {
        let goal = existing.role == .client ? "is connected" : record.etcd == nil ? "is a voter and has a leader" : "has a leader"
        return .wait("\(record.name) \(goal)", timeout: Self.startTimeout) {
            do {
                return Readiness.obstacle(in: try await admin.status())
            } catch {
                return "\(error)"
            }
        }
    }
}

extension Installation {
    /// The keys of the two networks in which the operator's edits differ from the record.
    fileprivate func networkKeys(unless record: SetupRecord) -> Set<String> {
        let cidr: String? = record.nodeNetwork?.cidr
        let keys: [(name: String, differs: Bool)] = [
            ("pod_network", hasPodNetwork == (record.podNetwork == nil)),
            ("node_network", hasNodeNetwork == (record.nodeNetwork == nil)),
            ("node_cidr", cidr != nil && nodeCIDR != nil && nodeCIDR?.description != cidr),
        ]
        return Set(keys.filter(\.differs).map { "\(role.rawValue).kubernetes.\($0.name)" })
    }
}
