import Addresses
import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Provisioning
import Support

/// `gotunnelctl expose`.
struct Expose: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Let the controllers reach a port of this worker.",
        usage: """
            gotunnelctl expose [<target>] [--name <name>] [--port <port>] [--remove]
                               [--yes] [--json] [--socket <path>]
            """,
        discussion: """
            The exposure lasts and applies at once. If the controllers refuse it, nothing is changed. They reach it with \
            gotunnelctl connect, and with --port also on a port of their own.

              gotunnelctl expose 22
            """)

    @Argument(help: "A port on 127.0.0.1, HOST:PORT or unix:/PATH; with --remove, also a name. Without it, lists the exposures.")
    var target: String?

    @Option(help: "Its name; by default that of a well-known port, such as ssh, or else port-NUMBER.")
    var name: String?

    @Option(help: "A port on which every controller listens for it; 0 lets them pick one.")
    var port: Int?

    @Flag(help: "Remove the exposure.")
    var remove = false

    @OptionGroup var consent: Consent
    @OptionGroup var output: Output
    @OptionGroup var connection: Connection

    func validate() throws {
        guard target != nil || (name == nil && port == nil && !remove) else {
            throw ValidationError("Missing expected argument '<target>'")
        }
    }

    func run() async throws {
        let admin = connection.client(preferring: .client)
        guard let target else {
            let rows: [ExposureStatus] = try await ClientChange.status(admin).exposures
            output.json ? try Console.write(json: rows) : show(Tables.exposures(rows), empty: "no exposures")
            return
        }
        guard remove else {
            try await ExposureRequest(target: target, name: name, port: port).offer(admin).print(output)
            return
        }
        let change = try await ClientChange(admin)
        let removal = try change.files.removeExposure(name ?? target)
        try await consent.confirmLockout(admin, cutting: .exposure(removal.name))
        try await change.apply(removal.steps, to: removal.name)
        try ChangeReport(changed: true, text: "\(removal.name) is no longer exposed.").print(output)
    }
}

extension ExposureRequest {
    func offer(_ admin: AdminClient) async throws -> ChangeReport {
        let change = try await ClientChange(admin)
        let steps: [Step] = try change.files.expose([self])
        let (status, warning) = try await change.apply(steps, to: "the exposure \(name)") { Verdict.ofExposure(name, in: $0) }
        let silence: String? = await target.warningIfDown(for: status.process)
        var exposure: ExposureStatus? = status.exposures.first { $0.name == name }
        // The client tries a new target within a second. Until it has, its list would contradict the warning.
        let deadline: ContinuousClock.Instant = .now + .seconds(2)
        while silence != nil, let current = exposure, current.healthy, .now < deadline {
            try await Task.sleep(for: .milliseconds(50))
            exposure = try await ClientChange.status(admin).exposures.first { $0.name == name }
        }
        let way: String = exposure?.port.map { "use port \($0), or run" } ?? "run"
        let paragraphs: [String?] = [
            "\(target) is exposed as \(name). To reach it on a controller, \(way):",
            "  \(command(for: PrintableText.clean(status.name)))", exposure.flatMap(Self.listeners),
        ]
        return ChangeReport(
            changed: !steps.isEmpty, text: paragraphs.compactMap(\.self).joined(separator: "\n\n"),
            warnings: [warning, silence].compactMap(\.self), exposure: exposure)
    }

    private func command(for worker: String) -> String {
        let port: Int = target.hostPort?.port ?? 0
        if name == "ssh" { return "gotunnelctl ssh \(worker)" }
        if port == 22 { return "gotunnelctl ssh --exposure \(name) \(worker)" }
        return "gotunnelctl connect \(worker) \(name) --listen \(port < 1_024 ? 8_000 + port : port)"
    }

    private static func listeners(of exposure: ExposureStatus) -> String? {
        guard let port = exposure.port, let addresses = exposure.listensOn else { return nil }
        let places: [String] = addresses.sorted { $0.key < $1.key }.map { server, address in
            PrintableText.clean("\(address.contains(":") ? "[\(address)]" : address):\(port) of \(server)")
        }
        let isLocal: Bool = addresses.values.allSatisfy { IPAddress($0)?.isLoopback ?? false }
        return "It listens on \(places.joined(separator: " and "))."
            + (isLocal
                ? " To open it to other machines, see bind and allow_from in /usr/share/doc/gotunnel/docs/reference/ports.md."
                : " gotunnel opens no firewall for it; sudo gotunnelctl doctor on each controller checks its rules.")
    }
}

/// `join --expose`.
struct ExposeOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("Let the controllers reach this port, as gotunnelctl expose does; repeatable.", valueName: "target"))
    var expose: [String] = []

    /// Throws, before the invitation is used, if one of them cannot be added.
    func requests(for existing: Installation) throws -> [ExposureRequest] {
        guard !expose.isEmpty else { return [] }
        guard existing.role == .client else {
            throw SetupError(.usage, "--expose is for a worker, and this sets up a controller")
        }
        let requests = try expose.map { try ExposureRequest(target: $0) }
        _ = try requests.steps(for: existing)
        return requests
    }
}

extension [ExposureRequest] {
    /// For a daemon that does not run yet, and so cannot confirm them.
    func steps(for existing: Installation) throws -> [Step] {
        try ClientFiles(existing, in: ConfigSource.configEnvironment(of: existing.configurationPath)).expose(self)
    }
}
