import Support
import Workloads

/// `gotunnel-chaos upgrade`: a scenario that replaces processes under traffic and accounts for every byte.
package struct UpgradePlan: Sendable {
    /// How a process is replaced.
    package enum Method: String, Sendable, Encodable, CaseIterable {
        /// `gotunnelctl upgrade`.
        case exec
        /// `systemctl restart`: systemd holds the connections meanwhile.
        case restart
        /// SIGKILL and a new start, without a handoff. The negative control: it must fail.
        case kill
        /// Nothing is replaced. The positive control: it must pass.
        case none
    }

    package enum Program: String, Sendable, Encodable, CaseIterable { case server, client, both }

    package var method = Method.exec
    package var program = Program.server
    /// The servers are replaced in turn. The client has a link to each.
    package var servers = 1
    package var times = 10
    package var streams = 500
    package var bulk = 2
    /// Nil: chosen by the number of streams.
    package var pace: PatternPace?
    package var connectInterval = Duration.milliseconds(10)
    /// How many connections a handoff can carry; nil: the method's default.
    package var limit: Int?
    /// The average time between two replacements.
    package var pause = Duration.seconds(2)
    package var seed: UInt64 = 1

    package init() {}

    package func run(_ context: ExperimentContext) async throws -> any ExperimentOutcome {
        UpgradeOutcome(self, try await context.run(self.scenario, seed: self.seed))
    }

    /// Nil: unlimited.
    var capacity: Int? { self.limit ?? (self.method == .restart ? 2_000 : nil) }

    /// Together the streams write at most as often as 500 do: the subject is their number, not the machine's throughput.
    var writes: (bytes: Int, milliseconds: Int) {
        guard let pace else { return (self.streams > 1_000 ? 1_024 : 4_096, max(125, self.streams / 4)) }
        return (pace.chunk, Int(pace.interval.nanoseconds / 1_000_000))
    }

    var scenario: String {
        // If the handoff cannot carry everything, it logs the excess as an error, and `handoff` checks that failed requests are
        // among the reported resets.
        let overflows = HandoffChecker.overflows(self.capacity, streams: self.streams + self.bulk)
        return """
            title: Upgrade by \(self.method.rawValue)
            topology: {servers: \(self.servers), clients: 1, links: \(self.servers), supervised: \(self.method == .restart)}
            \(ExperimentContext.traffic(new: .seconds(1) / self.connectInterval))
            streams: {count: \(self.streams), bulk: \(self.bulk), via: forward_and_mapped, write_bytes: \(self.writes.bytes), \
            write_interval: \(self.writes.milliseconds)ms, finish_at_end: true}
            duration: \(self.milliseconds(self.method == .none ? Double(self.times) : 0))
            warmup: 1s
            settle: \(self.milliseconds(1))
            \(self.faults)
            expectations: {failed_new: \(overflows ? "in_flight" : "0"), handoff: \(self.capacity.map(String.init) ?? "all")}
            \(overflows ? "without: [clean_logs]" : "")
            """
    }

    private var faults: String {
        let action: String
        switch self.method {
        case .exec: action = "upgrade"
        case .restart: action = "restart"
        case .kill: action = "kill, for: 1ms"
        case .none: return ""
        }
        let targets = (self.program == .client ? [] : ["each server"]) + (self.program == .server ? [] : ["worker-1"])
        // The pause varies, so that the replacements do not keep in step with the traffic.
        let timing = "times: \(self.times), pause: \(self.milliseconds(0.75))..\(self.milliseconds(1.25))"
        return "faults:" + targets.map { "\n  - {do: \(action), who: \($0), \(timing)}" }.joined()
    }

    /// A multiple of the pause, within what a scenario accepts.
    private func milliseconds(_ pauses: Double) -> String {
        "\(min(max(1, Int(self.pause.inSeconds * pauses * 1_000)), 86_400_000))ms"
    }
}
