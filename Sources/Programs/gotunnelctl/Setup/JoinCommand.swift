import ArgumentParser
import Enrolment
import Glibc
import Identity
import Provisioning
import Settings
import Support
import TunnelTransport

/// `gotunnelctl join`.
struct Join: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Set up a worker or a further controller from an invitation.",
        discussion: """
            Exchanges the invitation for this machine's credential, writes the configuration, starts the daemon and waits \
            until it works. It is safe to repeat, also after an interruption. A controller needs --advertise.

              gotunnelctl join gtj1_...
              ssh c1 gotunnelctl invite w1 | gotunnelctl join

            A machine that has joined needs no invitation to switch the pod network on or off:

              gotunnelctl join --pod-network
            """)

    @Argument(
        help: ArgumentHelp("What gotunnelctl invite printed; by default, or with -, from standard input.", valueName: "string"))
    var string: String?

    @Option(help: ArgumentHelp("This machine's name, if it is not the host name.", valueName: "name"))
    var name: String?

    @Option(help: ArgumentHelp("Keep trying for this long while no controller answers, such as 10m.", valueName: "duration"))
    var wait: String?

    @OptionGroup var pods: PodNetworkOption
    @OptionGroup(title: "Worker options") var proxy: ProxyOption
    @OptionGroup(title: "Controller options") var addresses: AddressOptions
    @OptionGroup var options: SetupOptions

    func run() async throws {
        if string == nil, pods.podNetwork != nil, try await switchPodNetwork() { return }
        guard let timeout = wait == nil ? .zero : wait.flatMap({ DurationText.parse($0) }) else {
            throw SetupError(.usage, "--wait takes a duration with a unit, such as 90s or 10m")
        }
        let invitation = try readInvitation()
        let isController = invitation.terms.role == .controller
        guard isController || addresses.isEmpty else {
            throw SetupError(
                .usage,
                "the invitation is for a worker, which takes no --advertise, --peer-address or --listen; "
                    + "for a controller, get one with gotunnelctl invite --controller")
        }
        let existing = try await options.inspect(isController ? .server : .client)
        let request = try JoinRequest(
            existing, name: name, invited: invitation.terms.names,
            origin: SetupRecord.Origin(cluster: invitation.cluster, invitationText: invitation.text), newToken: Token.newText(),
            addresses: invitation.addresses.map(\.text))
        try await Joining(invitation: invitation, request: request, setup: setup(of: existing), deadline: .now + timeout).run(
            isDryRun: options.report.dryRun)
    }

    /// Returns false if this machine has not joined yet.
    private func switchPodNetwork() async throws -> Bool {
        for existing in [try await options.inspect(.client), try await options.inspect(.server)] {
            guard let record = existing.record, let secret = existing.secret else { continue }
            guard record.origin != nil else {
                throw SetupError(.usage, "this machine started its cluster; pass the option to gotunnelctl init instead")
            }
            try await setup(of: existing).repeat(record, secret: secret)
            return true
        }
        return false
    }

    private func setup(of existing: Installation) throws -> JoinSetup {
        JoinSetup(
            existing: existing, addresses: existing.role == .server ? try addresses.addresses(for: existing) : nil, pods: pods,
            startCommand: try existing.startCommand(), proxy: try proxy.settings(for: existing), report: SetupReport(options))
    }

    private func readInvitation() throws -> Invitation {
        if let string, string != "-" { return try Self.parse(Array(string.utf8)) }
        let isTerminal = isatty(STDIN_FILENO) == 1
        if isTerminal { Console.remark("Paste the invitation and press Enter:") }
        var bytes: [UInt8] = []
        while bytes.count < PastedInvitation.maximumLength, case let byte = getchar(), byte != EOF {
            bytes.append(UInt8(byte))
            // A terminal sends no end of file. A wrapped invitation continues on the next line, and an empty line ends it.
            guard isTerminal, byte == UInt8(ascii: "\n") else { continue }
            let hasBegun = bytes.count == 2 || bytes.contains(PastedInvitation.prefix.utf8)
            if hasBegun && bytes.suffix(2) == [10, 10] || (try? Self.parse(bytes)) != nil { break }
        }
        // The rest of a pasted mail must not reach the shell, or answer a question.
        if isTerminal { tcflush(STDIN_FILENO, TCIFLUSH) }
        return try Self.parse(bytes)
    }

    private static func parse(_ bytes: [UInt8]) throws -> Invitation {
        let text = TextEncoding.decode(bytes) ?? String(decoding: bytes, as: UTF8.self)
        return try Invitation(parsing: PastedInvitation.extract(from: text) { (try? Invitation(parsing: $0)) != nil })
    }
}

/// A join whose input has been checked.
private struct Joining {
    let invitation: Invitation
    let request: JoinRequest
    let setup: JoinSetup
    /// Until when a request that no server answers is repeated.
    let deadline: ContinuousClock.Instant

    private var existing: Installation { setup.existing }
    private var report: SetupReport { setup.report }

    func run(isDryRun: Bool) async throws {
        if let (record, secret) = request.completed { return try await setup.repeat(record, secret: secret) }
        // Checks and questions come before the invitation is used up, so they have to assume an answer.
        var assumed = record(addresses: invitation.addresses.map(\.text), kubernetes: invitation.isKubernetes)
        assumed.podNetwork = try await setup.pods.choice(for: existing, inherited: invitation.hasPodNetwork)
        var extra = try await setup.kubernetesSteps(assumed, kubeconfig: "")
        try await report.run(extra.first, on: existing.machine)
        guard !isDryRun else {
            report.report(summary, .planned)
            extra.first = []
            return try await setup.run(
                existing, assumed, secret: existing.role == .client ? request.token : existing.secret ?? "", extra: extra)
        }
        let client = try enrolmentClient()
        let answer = try await ask(client)
        // The service does not inherit this environment, so a proxy from it is written down if it was the way to the servers.
        let inherited = existing.proxy == .environment ? client.usedProxy.map { ProxySettings.url($0) } : nil
        var record = record(addresses: answer.controller?.peers ?? answer.addresses, kubernetes: answer.isKubernetes)
        record.apiserverHost = answer.apiserver.flatMap(HostPort.init)?.host.description
        let policy = answer.controller?.inheritedPolicy
        record.policy = policy == .initial ? nil : policy?.policyLines().joined(separator: "\n")
        record.podNetwork = record.kubernetes ? assumed.podNetwork : nil
        if let ranges = answer.controller?.clusterCIDRs, !ranges.isEmpty, record.podNetwork != nil {
            record.podNetwork = .init(clusterCIDRs: ranges)
        }
        extra = try await setup.kubernetesSteps(record, kubeconfig: answer.controller?.kubeconfig)
        if assumed.kubernetes { extra.first = [] }
        report.summary.advice = answer.advice
        try await setup.run(
            request.prepared, record, secret: answer.controller?.clusterSecret ?? request.token, etcd: answer.controller?.etcd,
            inheritedProxy: inherited, extra: extra)
    }

    private var summary: String { "join as the \(existing.role.machine) \(request.name)" }

    private func record(addresses: [String], kubernetes: Bool) -> SetupRecord {
        let valid = addresses.compactMap { HostPort.server($0)?.description }
        var record = SetupRecord(name: request.name, origin: request.origin, addresses: valid, kubernetes: kubernetes)
        record.hostName = existing.role == .client ? existing.machine.hostName : nil
        return record
    }

    private func enrolmentClient() throws -> EnrolmentClient {
        let settings = existing.role == .client ? setup.proxy ?? existing.proxy : .direct
        let environment = ConfigSource.configEnvironment
        if settings == .environment { do { _ = try ProxyPolicy(environment) } catch { Console.remark("\(error)") } }
        return try existing.enrolmentClient(proxy: settings)
    }

    private func send(by client: EnrolmentClient) async throws -> JoinAnswer {
        let (token, further) = (try Token(request.token), existing.record == nil ? [] : existing.knownAddresses)
        var (pause, mayHaveArrived) = (Duration.milliseconds(500), false)
        while true {
            do {
                return try await client.join(invitation, name: request.name, credential: token, further: further)
            } catch {
                mayHaveArrived = mayHaveArrived || error.kind == .unanswered
                guard error.kind == .unreachable || error.kind == .unanswered, .now < deadline else {
                    // The stored token must then stay, for the next attempt or for leave.
                    throw error.kind == .unreachable && mayHaveArrived ? EnrolmentError(.unanswered, error.description) : error
                }
            }
            try await Task.sleep(until: min(.now + pause, deadline))
            pause = min(pause * 2, .seconds(5))
        }
    }

    private func ask(_ client: EnrolmentClient) async throws -> JoinAnswer {
        var executor = Executor(machine: existing.machine, isDryRun: false, console: nil)
        try await executor.run(request.steps)
        report.begin(summary)
        defer { report.eraseAnnouncement() }
        do {
            let answer = try await send(by: client)
            guard (answer.controller == nil) == (existing.role == .client) else {
                throw EnrolmentError(.invalid, "the invitation was altered: its role differs from the one that the servers have")
            }
            report.report(summary, .done)
            return answer
        } catch let error as EnrolmentError where error.kind != .unanswered {
            try executor.rollBack()
            throw error
        }
    }
}

extension JoinAnswer {
    /// What is left to do for the operator of a new controller.
    fileprivate var advice: String? {
        guard let controller else { return nil }
        var lines: [String] = []
        if !controller.settingsToCopy.isEmpty {
            lines.append("Copy these settings from \(server), then reload: \(controller.settingsToCopy.joined(separator: ", ")).")
        }
        if controller.peers.count == 1, controller.etcd == nil {
            lines.append("Add a third controller: two have no quorum while either is down.")
        }
        return lines.isEmpty ? nil : lines.map { PrintableText.clean($0, limit: 500) }.joined(separator: "\n")
    }
}
