import AdminClient
import AdminModel
import ArgumentParser
import Provisioning
import Support

/// `gotunnelctl expose`.
struct Expose: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Let the controllers reach a port of this worker.",
        usage: """
            gotunnelctl expose <target> [--name <name>] [--port <port>] [--remove]
                               [--socket <path>]
            """,
        discussion: """
            The exposure lasts and applies at once. If the controllers refuse it, nothing is changed. They reach it with \
            gotunnelctl connect, and with --port also on a port of their own.

              gotunnelctl expose 22
            """)

    @Argument(help: "A port on 127.0.0.1, HOST:PORT or unix:/PATH; with --remove, also a name.")
    var target: String

    @Option(help: "Its name; by default that of a well-known port, such as ssh, or else port-NUMBER.")
    var name: String?

    @Option(help: "A port on which every controller listens for it; 0 lets them pick one.")
    var port: Int?

    @Flag(help: "Remove the exposure.")
    var remove = false

    @OptionGroup var connection: Connection

    func run() async throws {
        let admin = connection.client(preferring: .client)
        guard remove else {
            return Console.write(try await ExposureRequest(target: target, name: name, port: port).offer(admin) + "\n")
        }
        let change = try await ClientChange(admin)
        let removal = try change.files.removeExposure(name ?? target)
        try await change.apply(removal.steps, to: removal.name)
        Console.write("\(removal.name) is no longer exposed.\n")
    }
}

extension ExposureRequest {
    /// Returns how to reach it.
    func offer(_ admin: AdminClient) async throws -> String {
        let change = try await ClientChange(admin)
        let (status, warning) = try await change.apply(change.files.expose([self]), to: "the exposure \(name)") {
            Verdict.ofExposure(name, in: $0)
        }
        Console.warn(warning)
        Console.warn(await target.warningIfDown())
        let (worker, targetPort) = (PrintableText.clean(status.name), target.hostPort?.port ?? 0)
        let command =
            name == "ssh" || targetPort == 22
            ? "ssh -o ProxyCommand='gotunnelctl connect %h \(name)' \(worker)"
            : "gotunnelctl connect \(worker) \(name) --listen \(targetPort < 1_024 ? 8_000 + targetPort : targetPort)"
        let way = status.exposures.first { $0.name == name }?.port.map { "use port \($0), or run" } ?? "run"
        return "\(target) is exposed as \(name). To reach it on a controller, \(way):\n\n  \(command)"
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
