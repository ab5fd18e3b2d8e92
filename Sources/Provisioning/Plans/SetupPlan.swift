import AdminClient
import Settings

/// Writes a daemon's files, starts it and waits until it works: the common part of `init` and `join`.
package struct SetupPlan: Sendable {
    private static let startTimeout = Duration.seconds(60)

    package let record: SetupRecord
    private let existing: Installation
    private let configuration: String
    private let secret: String
    private var hasLowPort = false
    private var proxyPassword: Secret?
    private var etcdFiles: [EtcdProfile.File: String] = [:]

    /// Plans `gotunnelctl init`.
    /// - Parameter newSecret: the cluster secret, unless the machine has one.
    package static func initialise(
        _ existing: Installation, name: String, addresses: ControllerAddresses, kubernetes: Bool, newSecret: String,
        etcd: EtcdProfile? = nil, podNetwork: SetupRecord.PodNetwork? = nil
    ) throws(SetupError) -> SetupPlan {
        guard existing.record?.origin == nil, existing.pendingJoin == nil else {
            throw SetupError(.configuration, "this machine has joined a cluster; to start a new one, run gotunnelctl leave first")
        }
        // Dropping the egress socket would cut the apiserver off from its kubelets.
        var record = SetupRecord(name: name, addresses: [], kubernetes: kubernetes || existing.record?.kubernetes == true)
        record.podNetwork = podNetwork
        let plan = try controller(
            existing, record: record, addresses: addresses, secret: existing.secret ?? newSecret, etcd: etcd)
        // An interrupted run leaves this very configuration without a record.
        if existing.record == nil, let found = existing.configuration, found != plan.configuration { throw existing.handWritten }
        return plan
    }

    /// - Parameter etcd: nil keeps the engine of an earlier run.
    package static func controller(
        _ existing: Installation, record: SetupRecord, addresses: ControllerAddresses, secret: String, etcd: EtcdProfile? = nil
    ) throws(SetupError) -> SetupPlan {
        guard existing.secret == nil || existing.secret == secret else {
            throw SetupError(
                .configuration, "\(existing.secretPath) is another cluster's secret; move it away, then repeat this command")
        }
        if let edited = existing.editedSettings?.server {
            try existing.requireEdited("server.advertise", is: edited.advertise == addresses.advertise)
            try existing.requireEdited("server.cluster.advertise", is: edited.cluster?.advertise == addresses.peer)
            let hasKubernetes = edited.kubernetes != nil && edited.egress != nil
            try existing.requireEdited("server.kubernetes and server.egress", is: hasKubernetes || !record.kubernetes)
            try existing.requireEdited(podNetwork: edited.kubernetes?.hasPodNetwork, matches: record)
            try existing.requireEdited(
                "server.cluster.etcd", is: etcd == nil || edited.cluster?.etcd?.endpoints == etcd?.endpoints)
        }
        var record = record
        record.controller = addresses.options
        record.etcd = etcd?.redacted ?? existing.record?.etcd
        let text = ConfigurationText.server(record, addresses, on: existing.machine)
        var plan = SetupPlan(existing, record: record, configuration: text, secret: secret)
        plan.hasLowPort = addresses.listen.port < 1_024
        plan.etcdFiles = etcd?.files ?? [:]
        return plan
    }

    /// - Parameter proxy: nil keeps that of an earlier run.
    package static func worker(
        _ existing: Installation, record: SetupRecord, token: String, proxy: ProxySettings? = nil
    ) throws(SetupError) -> SetupPlan {
        if let edited = existing.editedSettings?.client {
            try existing.requireEdited(podNetwork: edited.kubernetes?.hasPodNetwork, matches: record)
        }
        var record = record
        record.proxy = proxy.map(\.text) ?? existing.record?.proxy
        let password = proxy.map(\.password) ?? existing.proxyPassword
        let text = ConfigurationText.client(record, hasProxyPassword: password != nil, on: existing.machine)
        var plan = SetupPlan(existing, record: record, configuration: text, secret: token)
        plan.proxyPassword = password
        return plan
    }

    private init(_ existing: Installation, record: SetupRecord, configuration: String, secret: String) {
        var record = record
        let isKept = existing.isEdited && existing.configuration != configuration
        record.checksum = isKept ? existing.record?.checksum : SetupRecord.checksum(of: configuration)
        self.record = record
        self.existing = existing
        self.configuration = configuration
        self.secret = secret
    }

    /// Whether the daemon runs with these files afterwards. If not, the operator has to start or restart it.
    package var leavesDaemonRunning: Bool {
        let isCurrent = existing.secret == secret && (existing.isEdited || existing.configuration == configuration)
        return existing.machine.usesSystemd || existing.isRunning && isCurrent && existing.proxyPassword == proxyPassword
    }

    package func steps(with extra: ExtraSteps = ExtraSteps()) throws -> [Step] {
        let (machine, role) = (existing.machine, existing.role)
        var steps = extra.first
        steps += [
            .directory(machine.secretsDirectory, mode: 0o700),
            .file(existing.secretPath, contents: secret + "\n", mode: 0o600, ifDifferent: role == .server ? .keep : .replace),
            .file(
                existing.configurationPath, contents: configuration, mode: 0o644,
                ifDifferent: existing.isEdited ? .keep : .replace),
        ]
        if let proxyPassword {
            steps.append(
                .file(machine.proxyPassword, contents: proxyPassword.reveal() + "\n", mode: 0o600, ifDifferent: .replace))
        } else if existing.proxyPassword != nil, !existing.isEdited {
            steps.append(.remove(machine.proxyPassword))
        }
        if machine.usesSystemd, hasLowPort {
            steps.append(.file(machine.lowPortDropIn, contents: ConfigurationText.lowPortDropIn, mode: 0o644, ifDifferent: .keep))
        }
        steps += EtcdProfile.File.allCases.compactMap { file in
            etcdFiles[file].map { .file(machine.secret(file), contents: $0, mode: 0o600, ifDifferent: .replace) }
        }
        // The record comes after all other files: once it exists, a second run does not ask the servers again.
        steps += extra.before
        steps.append(.file(machine.record(of: role), contents: try record.text, mode: 0o644, ifDifferent: .replace))
        if existing.pendingJoin != nil { steps.append(.remove(machine.pendingJoin(of: role))) }
        if machine.usesSystemd { steps += [.enable([role.daemon]), .start(role.daemon)] }
        return leavesDaemonRunning ? steps + [wait] + extra.after : steps
    }

    private var wait: Step {
        let admin = AdminClient(socket: existing.machine.adminSocket(of: existing.role), timeout: .seconds(5))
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
    fileprivate func requireEdited(podNetwork isOn: Bool?, matches record: SetupRecord) throws(SetupError) {
        try requireEdited("\(role.rawValue).kubernetes.pod_network", is: (isOn == true) == (record.podNetwork != nil))
    }

    func requireEdited(_ keys: String, is matching: Bool) throws(SetupError) {
        guard !matching else { return }
        throw SetupError(
            .configuration,
            "\(configurationPath) has your edits and differs from this command in \(keys); "
                + "edit it to match, or move it away to get a new one")
    }
}
