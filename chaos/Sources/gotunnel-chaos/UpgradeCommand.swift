import ArgumentParser
import Scenarios
import Workloads

extension UpgradePlan.Method: ExpressibleByArgument {}
extension UpgradePlan.Program: ExpressibleByArgument {}

/// `gotunnel-chaos upgrade`.
struct UpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade",
        abstract: "Replaces running processes under traffic and accounts for every byte.",
        discussion: """
            Starts a server and a client, keeps bidirectional streams open through a forward \
            and a mapped port, and makes new connections throughout. The carrier `exec` is \
            what gotunnelctl upgrade does. `restart` is systemctl restart: it needs root, a \
            running systemd and the installed units. The other two test the test: `none` \
            replaces nothing and must pass, `kill` hands nothing over and must fail.

            Exit code 0: nothing was lost; 1: something was; 75: the machine cannot run it,
            or was too busy to tell; 130: interrupted, after cleanup.
            """)

    @OptionGroup var output: ReportOptions

    @Option(help: "How a process is replaced.")
    var carrier = UpgradePlan.Method.exec

    @Option(help: "Which program is replaced.")
    var who = UpgradePlan.Program.server

    @Option(help: ArgumentHelp("The number of servers; they are replaced in turn.", valueName: "number"))
    var servers = 1

    @Option(help: ArgumentHelp("The number of rounds.", valueName: "number"))
    var times = 10

    @Option(help: ArgumentHelp("The number of long-lived streams.", valueName: "number"))
    var streams = 500

    @Option(help: ArgumentHelp("Additional streams that always have data to send.", valueName: "number"))
    var bulk = 2

    @Option(
        help: ArgumentHelp("How the other streams write, such as 1024/200ms. Default: by their number.", valueName: "bytes/time"),
        transform: TrafficArguments.pace)
    var pace: PatternPace?

    @Option(
        help: ArgumentHelp("The time between new connections; as many bypass the tunnel, as a control.", valueName: "time"),
        transform: TrafficArguments.duration)
    var connectEvery: Duration = .milliseconds(10)

    @Option(help: ArgumentHelp("The average time between replacements.", valueName: "time"), transform: TrafficArguments.duration)
    var pause: Duration = .seconds(2)

    @Option(
        help: ArgumentHelp(
            "How many connections a handoff can carry; the rest may be reset. Default: all, 2000 for restart.",
            valueName: "number"))
    var limit: Int?

    @Option(help: ArgumentHelp("The seed for the streams' data and the pauses.", valueName: "number"))
    var seed: UInt64 = 1

    func validate() throws {
        guard (2...StreamsPlan.streamLimit).contains(streams) else {
            throw ValidationError("--streams \(streams): give 2 to \(StreamsPlan.streamLimit)")
        }
        guard (1...7).contains(servers) else { throw ValidationError("--servers \(servers): give 1 to 7") }
        guard servers == 1 || carrier != .restart else {
            throw ValidationError("--servers \(servers) with --carrier restart: a machine has one server unit; omit --servers")
        }
        guard connectEvery >= .milliseconds(1) else { throw ValidationError("--connect-every: give 1ms or more") }
        guard (0...100).contains(bulk) else { throw ValidationError("--bulk \(bulk): give 0 to 100") }
        guard (1...1_000).contains(times) else { throw ValidationError("--times \(times): give 1 to 1000") }
        if let limit, limit < 0 { throw ValidationError("--limit \(limit): give 0 or more") }
    }

    func run() async throws {
        var plan = UpgradePlan()
        (plan.method, plan.program, plan.servers, plan.times, plan.limit) = (carrier, who, servers, times, limit)
        (plan.streams, plan.bulk, plan.pace, plan.connectInterval) = (streams, bulk, pace, connectEvery)
        (plan.pause, plan.seed) = (pause, seed)
        _ = try await self.output.run("upgrade", plan.run)
    }
}
