import Addresses
import AdminClient
import AdminModel
import AdminServer
import ArgumentParser
import Glibc
import Logging

/// `gotunnelctl dashboard`.
struct DashboardCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dashboard",
        abstract: "Serve a read-only web page on loopback, until interrupted.",
        discussion: """
            Prints the address to open. It contains a secret, which keeps other users of this machine out. To see it from \
            another machine, forward the port with ssh -L PORT:127.0.0.1:PORT.
            """)

    @OptionGroup var connection: Connection

    @Option(
        help: ArgumentHelp("The port on 127.0.0.1; by default a free one.", valueName: "port"),
        transform: OptionValue.loopbackPort)
    var port: UInt16?

    func run() async throws {
        let client = connection.client
        // Fail here, and not in the browser, if the daemon is absent, inaccessible or too old.
        _ = try await client.status()
        let proxy = DashboardProxy { resource, query in
            do {
                guard let query else { return (try await client.raw("/v1/\(resource)"), nil) }
                return try await client.list(resource, query)
            } catch let error as AdminClientError {
                throw AdminError(error.status ?? 502, error.description)
            }
        }
        let listener = try listen()
        Console.write("http://\(listener.place)/\(proxy.token)/\n")
        Console.remark("Open this address in a browser. Press Ctrl-C to stop.")
        // A browser may close its connection at any time.
        signal(SIGPIPE, SIG_IGN)
        var logger = Logger(label: "gotunnelctl", factory: StreamLogHandler.standardError(label:))
        logger.logLevel = .error
        try await AdminServer(proxy, listener: listener, logger: logger).run()
    }

    private func listen() throws -> AdminListener {
        do {
            return try .tcp(HostPort(unchecked: .address(.loopback), port: Int(port ?? 0)))
        } catch let error as AdminListenerError {
            throw Failure(String(error.description.trimmingPrefix("admin: ")), exitCode: error.exitCode)
        }
    }
}
