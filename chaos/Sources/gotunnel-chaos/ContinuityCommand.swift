import ArgumentParser
import Scenarios

/// `gotunnel-chaos continuity`.
struct ContinuityCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "continuity",
        abstract: "Fails a server under traffic and checks what new and established connections notice.",
        discussion: """
            Each experiment starts three servers and a client with default settings, makes a \
            new HTTPS connection every 10 ms and keeps long-lived streams open whose every \
            byte is verified. Latencies are compared with a control: the same requests \
            bypassing the tunnel. Cuts need root, for network namespaces.

            \(SuiteOptions.exitCodes)
            """)

    @OptionGroup var suite: SuiteOptions

    @Option(help: ArgumentHelp("The number of long-lived streams.", valueName: "number"))
    var streams = 100

    @Option(help: ArgumentHelp("The number of clients in the experiment `fleet`.", valueName: "number"))
    var clients = 1_000

    private var experiments: [Experiment] { ContinuitySuite.experiments(streams: self.streams, clients: self.clients) }

    func validate() throws {
        guard (2...2_000).contains(streams) else { throw ValidationError("--streams \(streams): give 2 to 2000") }
        guard (10...10_000).contains(clients) else { throw ValidationError("--clients \(clients): give 10 to 10000") }
        try self.suite.validate(against: self.experiments)
    }

    func run() async throws { try await self.suite.run("continuity", self.experiments) }
}
