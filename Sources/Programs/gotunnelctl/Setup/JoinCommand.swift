import Addresses
import ArgumentParser
import ClusterRecords
import Enrolment
import Glibc
import Identity
import Provisioning
import Settings
import Support
import TunnelTransport

/// `gotunnelctl join`.
struct Join: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Set up a worker or a further controller from an invitation.",
        discussion: """
            Exchanges the invitation for this machine's credential, writes the configuration, starts the daemon and waits \
            until it works. It is safe to repeat, also after an interruption. A controller needs --advertise.

              gotunnelctl join gtj1_...
              ssh c1 gotunnelctl invite w1 | gotunnelctl join

            A machine that has joined needs no invitation to repeat it, also with other options:

              gotunnelctl join --node-network
            """)

    @Argument(
        help: ArgumentHelp("What gotunnelctl invite printed; by default, or with -, from standard input.", valueName: "string"))
    var string: String?

    @Option(help: ArgumentHelp("This machine's name, if it is not the host name.", valueName: "name"))
    var name: String?

    @Option(
        help: ArgumentHelp(
            "Keep trying for this long, such as 10m, while no controller answers, an ephemeral worker has the name, "
                + "or the trial fails.",
            valueName: "duration"))
    var wait: String?

    @OptionGroup(title: "Kubernetes options") var networks: NetworkOptions
    @OptionGroup(title: "Worker options") var proxy: ProxyOption
    @OptionGroup(title: "Worker options") var exposures: ExposeOption
    @OptionGroup(title: "Controller options") var addresses: AddressOptions
    @OptionGroup var options: SetupOptions

    func run() async throws {
        _ = try waitLimit
        if string == nil, !networks.isEmpty, try await repeatEarlierJoin() { return }
        if let failure = Self.failure(ofInvitationIn: ["join", string ?? ""]) { throw failure }
        let input: [UInt8] = readInput()
        if input.allSatisfy({ " \t\r\n".utf8.contains($0) }), try await repeatEarlierJoin() { return }
        try await join(with: Self.parse(input))
    }

    private var waitLimit: Duration {
        get throws {
            guard let time = wait == nil ? .zero : wait.flatMap({ DurationText.parse($0) }) else {
                throw SetupError(.usage, "--wait takes a duration with a unit, such as 90s or 10m")
            }
            return time
        }
    }

    /// Returns advice if the shell has split an invitation. It repeats no argument, because each may be a part of the secret.
    static func failure(ofInvitationIn arguments: [String]) -> Failure? {
        let isBroken: Bool = arguments.contains {
            $0.contains(PastedInvitation.prefix) && (try? Self.parse(Array($0.utf8))) == nil
        }
        guard arguments.first == "join", isBroken else { return nil }
        return Failure(
            "the invitation is truncated or damaged: copy it again in full, or, if it has a line break or a space, "
                + "run gotunnelctl join alone and paste it", exitCode: 64)
    }

    private func join(with invitation: Invitation) async throws {
        let existing: Installation = try await options.inspect(role(for: invitation))
        var request: JoinRequest = try JoinRequest(
            existing, name: name, invited: invitation.terms.names,
            origin: SetupRecord.Origin(cluster: invitation.cluster, invitationText: invitation.text), newToken: Token.newText(),
            addresses: invitation.addresses.map(\.text), isEnrolled: await isEnrolled(existing, despite: invitation))
        try request.chooseListenAddress(requested: addresses.listen, for: invitation)
        if existing.role == .server, existing.record == nil, addresses.advertise.isEmpty {
            throw SetupError(
                .usage,
                "the invitation is for a controller, which needs --advertise ADDRESS, where workers reach it; "
                    + "for a worker, get one with gotunnelctl invite \(request.name)")
        }
        let setup: JoinSetup = try self.setup(of: existing)
        if let (record, secret) = request.completed {
            try await setup.repeat(record, secret: secret, listen: request.listen)
            return
        }

        if case .controller(let own) = setup.role, existing.record == nil,
            let inviter = HostPort(invitation.addresses.first?.text ?? "")
        {
            try own.expectOwnPeerAddress(inviter: inviter)
        }
        try await setup.join(by: request, invitation)
    }

    private func role(for invitation: Invitation) throws -> Role {
        if invitation.terms.role == .controller { return .server }
        guard addresses.isEmpty || (addresses.hasOnlyListen && invitation.place.dial != nil) else {
            throw SetupError(
                .usage,
                "the invitation is for a worker, which takes no --advertise, --peer-address or --listen; "
                    + "for a controller, get one with gotunnelctl invite --controller")
        }
        return .client
    }

    /// Whether the invitation's cluster has another id than the one that this worker joined, and yet knows its token.
    private func isEnrolled(_ existing: Installation, despite invitation: Invitation) async -> Bool {
        guard existing.role == .client, let record = existing.record, record.origin?.cluster != invitation.cluster,
            !options.report.dryRun, let token = existing.secret.flatMap({ try? Token($0) }),
            // The join itself reports why no request can be sent.
            let client = try? existing.enrolmentClient()
        else { return false }
        return await client.isEnrolled(name: record.name, credential: token, in: invitation, further: existing.knownAddresses)
    }

    /// Returns false if this machine has not joined yet.
    private func repeatEarlierJoin() async throws -> Bool {
        let roles: [Role] = !addresses.isEmpty ? [.server] : exposures.expose.isEmpty ? options.roles.reversed() : [.client]
        for role in roles {
            let existing: Installation = try await options.inspect(role)
            guard let record = existing.record, let secret = existing.secret else { continue }
            guard record.origin != nil else {
                if networks.isEmpty { continue }
                throw SetupError(.usage, "this machine started its cluster; pass the option to gotunnelctl init instead")
            }
            _ = try existing.name(requested: name)
            if role == .client, let pending = PendingJoin(existing.pendingJoin), pending.token != secret {
                throw SetupError(.temporary, "a join was interrupted; repeat it with its invitation, or with a new one")
            }
            if networks.isEmpty { Console.remark("No invitation was given, so \(record.name) keeps its credential.") }
            try await setup(of: existing).repeat(record, secret: secret, listen: nil)
            return true
        }
        return false
    }

    private func setup(of existing: Installation) throws -> JoinSetup {
        JoinSetup(
            existing: existing, role: existing.role == .server ? .controller(try addresses.addresses(for: existing)) : .worker,
            modes: try networks.request(), startCommand: try existing.startCommand(), proxy: try proxy.settings(for: existing),
            exposures: try exposures.requests(for: existing),
            report: SetupReport(options, putsResultFirst: true, waitingFor: try waitLimit))
    }

    private func readInput() -> [UInt8] {
        if let string, string != "-" { return Array(string.utf8) }
        let isTerminal = isatty(STDIN_FILENO) == 1
        if isTerminal {
            Console.allowJobControl()
            Console.remark("Paste the invitation and press Enter (Ctrl-D to repeat an earlier join):")
        }
        var bytes: [UInt8] = []
        while bytes.count < PastedInvitation.maximumLength, case let byte = getchar(), byte != EOF {
            bytes.append(UInt8(byte))
            // A terminal sends no end of file. A wrapped invitation continues on the next line, and an empty line ends it.
            guard isTerminal, byte == UInt8(ascii: "\n") else { continue }
            let hasBegun = bytes.count == 2 || bytes.contains(PastedInvitation.prefix.utf8)
            let endsWithEmptyLine: Bool = hasBegun && bytes.suffix(2) == [10, 10]
            if endsWithEmptyLine || (try? Self.parse(bytes)) != nil { break }
        }
        // The rest of a pasted mail must not reach the shell, or answer a question.
        if isTerminal { tcflush(STDIN_FILENO, TCIFLUSH) }
        return bytes
    }

    private static func parse(_ bytes: [UInt8]) throws -> Invitation {
        // An invitation is ASCII, so the words around it may be in any encoding.
        let text = String(decoding: bytes, as: UTF8.self)
        return try Invitation(parsing: PastedInvitation.extract(from: text) { (try? Invitation(parsing: $0)) != nil })
    }
}
