import Foundation
import TestKit

/// `gotunnel-chaos cluster`: how fast a cluster of real servers reacts to failures, and what its registry costs.
package struct ClusterSuite: Sendable {
    private let leaderKills: Int
    private let registrations: Int
    private let isShort: Bool

    package init(isShort: Bool, leaderKills: Int?, registrations: Int?) {
        self.isShort = isShort
        self.leaderKills = leaderKills ?? (isShort ? 8 : 50)
        self.registrations = registrations ?? (isShort ? 10_000 : 100_000)
    }

    package var experiments: [Experiment] {
        let (port, split) = (
            MappedPortExperiment(kills: self.isShort ? 1 : 3), PartitionExperiment(seconds: self.isShort ? 3 : 10)
        )
        let registry = RegistryExperiment(registrations: self.registrations, seconds: self.isShort ? 3 : 20)
        return [
            self.leader, self.death, self.starved,
            Self.experiment("port", "the server that holds a client is killed", run: port.run),
            Self.experiment("split", "five servers are partitioned into three and two", rootOnlyPart: "split", run: split.run),
            Self.experiment("registry", "many registrations in a cluster of five", run: registry.run),
        ]
    }

    private var leader: Experiment {
        let yaml = Self.scenario(
            faults: ["do: kill, who: leader, times: \(self.leaderKills), pause: 3s, for: 1500ms"], expect: "failover: 500ms")
        return Self.experiment("leader", "the leader is killed", scenarios: [yaml]) { context, outcome in
            let result = try await context.run(yaml)
            outcome.add(result, rows: Self.rows(result) + [DetectionChecker.leaderKnown(result.analysis)])
        }
    }

    private var death: Experiment {
        let killed = Self.scenario(
            faults: ["do: kill, who: each server, times: \(self.isShort ? 2 : 10), pause: 1s, for: 1500ms"],
            expect: "death_detected: 300ms, false_deaths: none")
        let cut = Self.scenario(
            network: "namespaces",
            faults: ["do: cut, who: each server, from: all servers, times: \(self.isShort ? 1 : 5), pause: 1s, for: 5s"],
            expect: "death_detected: 3s, false_deaths: none")
        return Self.experiment(
            "death", "a server is killed or silently cut off", rootOnlyPart: "death by a silent cut", scenarios: [killed, cut]
        ) { context, outcome in
            for (name, yaml) in [("killed", killed)] + (geteuid() == 0 ? [("cut", cut)] : []) {
                let result = try await context.child(name).run(yaml)
                outcome.add(result, rows: Self.rows(result))
            }
        }
    }

    private var starved: Experiment {
        let (stops, seconds) = self.isShort ? (1, 4) : (6, 20)
        let yaml = Self.scenario(
            faults: [
                "do: stop, who: each server, times: \(stops), pause: 2s, for: 1s",
                "do: starve, who: all servers, share: 10%, times: 1, pause: 2s, for: \(seconds)s",
            ], expect: "deaths: none")
        return Self.experiment("starved", "servers are stopped for a second or short of CPU", scenarios: [yaml]) {
            context, outcome in
            let result = try await context.run(yaml)
            outcome.add(result)
            let history = result.history
            for (action, label) in [("stop", "\(stops) stops of 1 s"), ("starve", "10% of a CPU for \(seconds) s")] {
                let periods = history.faults.filter { $0.action == action }.map(history.period)
                func count(_ times: [Double]) -> Double {
                    Double(times.count { t in t < history.ended && periods.contains { $0.contains(t) } })
                }
                outcome.record("\(label): declared dead", count(history.deathReports.map(\.t)), "times")
                outcome.record("\(label): suspected", count(history.suspicions.map(\.t)), "times")
                outcome.record("\(label): new leaders", count(history.claims.map(\.t)), "times")
            }
        }
    }

    /// The requests are there for their control, which shows whether the machine was busy.
    private static func scenario(network: String = "loopback", faults: [String], expect: String) -> String {
        """
        title: Failure detection
        topology: {servers: 3, clients: 1, network: \(network)}
        \(ExperimentContext.traffic(get: 100))
        duration: 1s
        warmup: 1s
        settle: 2s
        faults:\(faults.map { "\n  - {\($0)}" }.joined())
        expectations: {\(expect)}
        """
    }

    private static func rows(_ result: ChaosOutcome) -> [Timings] {
        result.scenario.expectations.compactMap { expectation in
            switch expectation {
            case .failover(let limit): DetectionChecker.failover(within: limit, result.analysis)
            case .deathDetected(let limit): DetectionChecker.deathDetected(within: limit, result.analysis)
            default: nil
            }
        }
    }

    private static func experiment(
        _ name: String, _ title: String, rootOnlyPart: String? = nil, scenarios: [String] = [],
        run: @escaping @Sendable (ExperimentContext, inout ClusterOutcome) async throws -> Void
    ) -> Experiment {
        Experiment(name: name, title: title, rootOnlyPart: rootOnlyPart, scenarios: scenarios) { context in
            var outcome = ClusterOutcome(name: name, title: title, folder: context.directory)
            let start = monotonicSeconds()
            try await run(context, &outcome)
            outcome.seconds = monotonicSeconds() - start
            return outcome
        }
    }
}
