import Addresses
import Identity
import Settings
import Support

/// What a daemon's files are to say, and the steps that write them. Pure. `SetupProcedure` decides when they run.
package struct SetupPlan: Sendable {
    package let record: SetupRecord
    /// Nil unless a controller gives up an address.
    package private(set) var move: ControllerMove?
    private let existing: Installation
    let configuration: ConfigurationChange
    /// A worker's token, or a controller's cluster secret.
    package let secret: String
    /// Nil for a worker that is not dialled.
    private var listen: HostPort?
    private var mayBootstrap = false
    private var setsUpNodeNetwork: Bool = false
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
        // This very configuration loses nothing by getting a record.
        if existing.hasForeignConfiguration, existing.configuration != plan.configuration.text { throw existing.handWritten }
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
    package var replacesToken: Bool {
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
        var needs = FirewallNeeds(
            listen: listen ?? direct, intercepting: intercept, nodeNetwork: record.nodeNetwork == nil ? nil : existing.role)
        // A Node that comes from an older mode goes on intercepting until its trial has passed.
        let isIntercepting: Bool = FileChanges.exists("\(existing.stateDirectory)/\(InterceptSettings.markerFile)")
        if intercept.includesApiserver, isIntercepting { needs.mark = intercept.mark }
        return needs
    }

    /// - Parameter extra: these come just before the record.
    package func fileSteps(with extra: [Step] = []) throws -> [Step] {
        let machine = existing.machine
        let role = existing.role
        var steps: [Step] = try beginning()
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
        let unfinished: String = machine.unfinishedRecord(of: role)
        if existing.record == nil || FileChanges.exists(unfinished) { steps.append(.remove(unfinished)) }
        if existing.pendingJoin != nil, !replacesToken { steps.append(.remove(machine.pendingJoin(of: role))) }
        return steps
    }

    /// A first setup says what it is about to write, so that `leave` and a corrected command know its files for gotunnel's own.
    /// Before that, it removes what only an earlier try has needed.
    private func beginning() throws -> [Step] {
        guard existing.record == nil else { return [] }
        let machine: Machine = existing.machine
        var leftovers: [String] = []
        if let earlier = existing.unfinished {
            let needed: [String] = machine.furtherSecrets(of: record)
            leftovers = machine.furtherSecrets(of: earlier).filter { !needed.contains($0) }
            leftovers.append(machine.lowPortDropIn(of: existing.role))
            if existing.role == .server {
                let directory: String = existing.stateDirectory
                leftovers += ["\(directory)/\(BootstrapPermit.fileName)"] + InitDefault.allCases.map { $0.marker(in: directory) }
            }
        }
        let path: String = machine.unfinishedRecord(of: existing.role)
        return leftovers.map(Step.remove) + [.file(path, contents: try record.text, mode: 0o644, ifDifferent: .replace)]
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
