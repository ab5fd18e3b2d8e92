import ArgumentParser
import Scenarios

/// `gotunnel-chaos cluster`.
struct ClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Measures a cluster of real servers: failover, failure detection, mapped ports, partitions, the registry.",
        discussion: """
            Each experiment starts its own servers on this machine. Time limits are compared \
            with a control: requests that bypass the tunnel. Cuts and partitions need root, \
            for network namespaces.

            \(SuiteOptions.exitCodes)
            """)

    @OptionGroup var suite: SuiteOptions

    @Option(help: ArgumentHelp("How often the leader is killed. Default: 50, with --short 8.", valueName: "number"))
    var kills: Int?

    @Option(help: ArgumentHelp("The number of registrations. Default: 100000, with --short 10000.", valueName: "number"))
    var registrations: Int?

    @Flag(help: "Fewer repetitions and shorter phases.")
    var short = false

    private var experiments: [Experiment] {
        ClusterSuite(isShort: self.short, leaderKills: self.kills, registrations: self.registrations).experiments
    }

    func validate() throws {
        if let kills, !(1...1_000).contains(kills) { throw ValidationError("--kills \(kills): give 1 to 1000") }
        if let registrations, !(100...500_000).contains(registrations) {
            throw ValidationError("--registrations \(registrations): give 100 to 500000")
        }
        try self.suite.validate(against: self.experiments)
    }

    func run() async throws { try await self.suite.run("cluster", self.experiments) }
}
