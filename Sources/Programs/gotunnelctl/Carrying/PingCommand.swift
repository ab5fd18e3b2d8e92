import Addresses
import AdminClient
import AdminModel
import ArgumentParser
import Doctor
import Support

/// `gotunnelctl ping`.
struct Ping: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Measure the round trip to a Node, and show what limits its paths.",
        discussion: """
            Sends probes on each path through the tunnel. For each link that has been busy in the last ten minutes, it also \
            shows the loss rate, the traffic and the bottleneck. Exits 69 if no probe is answered.
            """)

    @Argument(
        help: ArgumentHelp(
            "A worker, controller or Node, by name or address. On a worker, by default its servers.", valueName: "node"),
        completion: .workers)
    var worker: String?

    @Option(name: [.customShort("c"), .long], help: ArgumentHelp("How many probes to send on each path.", valueName: "n"))
    var count: Int = 3

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    private static let rowLimit: Int = 20

    func validate() throws {
        guard (1...10_000).contains(count) else { throw ValidationError("-c must be between 1 and 10000.") }
    }

    func run() async throws {
        let admin = connection.client(preferring: worker == nil ? .client : .server)
        var all: [PingProbe] = []
        var interruption: (any Error)?
        for round in 0..<count where interruption == nil {
            if round > 0 { try await Task.sleep(for: .milliseconds(200)) }
            do {
                for probe in try await admin.ping(worker: worker) {
                    all.append(await Self.completed(probe))
                    if !output.json { Console.write(PingText.line(all[all.count - 1])) }
                }
            } catch  where round > 0 {
                interruption = error
            }
        }
        let paths: Page<PathRow>? = await self.paths(of: all, admin)
        if output.json {
            for (index, probe) in all.enumerated() { all[index].hops = paths?.rows.filter { $0.isPart(of: probe.path) } }
            try Console.write(json: all)
        } else {
            Console.write("\n" + (paths.map(Self.text) ?? "") + PingText.summary(of: all))
        }
        if let interruption { throw interruption }
        guard all.contains(where: { $0.reason == nil }) else {
            throw Failure("no probe was answered; run gotunnelctl doctor on both ends", exitCode: 69)
        }
    }

    /// The daemon may lack the capability to send ICMP.
    private static func completed(_ probe: PingProbe) async -> PingProbe {
        guard let address = probe.untunnelledAddress.flatMap({ IPAddress($0) }), let echo = await KernelPing.send(to: address)
        else { return probe }
        var result = PingProbe(path: probe.path, rttSeconds: echo.roundTrip?.inSeconds, reason: echo.failure)
        result.untunnelledAddress = probe.untunnelledAddress
        return result
    }

    /// All paths from and to the targets, and the hops on the way there. Nil from a daemon before version 0.5.0.
    private func paths(of probes: [PingProbe], _ admin: AdminClient) async -> Page<PathRow>? {
        guard let body = try? await admin.raw("/v1/paths"), let all: [PathRow] = try? AdminClient.decode(body) else { return nil }
        let routes = Set(probes.map(\.path))
        let targets = Set(routes.compactMap(\.last))
        let rows: [PathRow] = all.filter { row in
            targets.contains(row.from) || targets.contains(row.to) || routes.contains(where: row.isPart)
        }
        return Page(rows: output.json ? rows : Array(rows.prefix(Self.rowLimit)), total: rows.count)
    }

    private static func text(_ paths: Page<PathRow>) -> String {
        guard paths.total > 0 else {
            return "No link was busy in the last ten minutes. To see loss and bottleneck, ping during a transfer.\n\n"
        }
        let rest: Int = paths.total - paths.rows.count
        return Tables.paths(paths.rows, now: .now()).render() + (rest > 0 ? "and \(rest) more\n" : "") + "\n"
    }
}
