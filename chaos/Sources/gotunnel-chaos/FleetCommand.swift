import ArgumentParser
import Settings
import UnixSignals
import Workloads

/// `gotunnel-chaos fleet`.
struct FleetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fleet",
        abstract: "Runs many idle clients in one process.",
        discussion: "Each has its own source address in 127.1.0.0/16. Runs until SIGTERM or SIGINT.")

    @Option(help: ArgumentHelp("The number of clients.", valueName: "number"))
    var clients: Int

    @Option(help: ArgumentHelp("The number of the first client, to run several fleets side by side.", valueName: "number"))
    var first = 1

    @Option(help: ArgumentHelp("The links of each client.", valueName: "number"))
    var links = 2

    @Option(help: ArgumentHelp("A server's address; repeat for each server.", valueName: "host:port"))
    var server: [String]

    @Option(help: ArgumentHelp("The file with their token.", valueName: "file"))
    var tokenFile: String

    @Option(help: ArgumentHelp("The directory for their state.", valueName: "folder"))
    var state: String

    @Option(help: ArgumentHelp("Their tls.provider.", valueName: "name"))
    var tlsProvider = TLSProviderName.default

    @Flag(help: "Ask for node addresses. The token must be bound to the names fleet-*.")
    var nodeNetwork: Bool = false

    func validate() throws {
        guard (1...5_000).contains(clients) else { throw ValidationError("--clients \(clients): give 1 to 5000") }
        guard (1...50_000).contains(first) else { throw ValidationError("--first \(first): give 1 to 50000") }
    }

    func run() async throws {
        OpenFiles.raiseLimit()
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let fleet = try await ChaosFleet(
            clients: clients, links: links, servers: server, tokenFile: tokenFile, state: state
        ).start(first: first, tlsProvider: tlsProvider, wantsNodeAddresses: nodeNetwork)
        TrafficOutput.line("running")
        for await _ in signals { break }
        try await fleet.stop()
    }
}

extension TLSProviderName: ExpressibleByArgument {}
