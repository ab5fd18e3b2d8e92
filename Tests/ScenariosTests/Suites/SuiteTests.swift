import Foundation
import TestKit
import Testing
import Workloads

@testable import Scenarios

struct SuiteTests {
    private static let continuity = ContinuitySuite.experiments(streams: 2_000, clients: 10)
    private static let cluster = ClusterSuite(isShort: false, leaderKills: 1_000, registrations: nil).experiments
    private static let context = ExperimentContext(programs: "", harness: "", machine: "", directory: "/reports") { _ in }

    @Test func theNamesAreThoseOfTheFirstRelease() {
        #expect(
            Self.continuity.map(\.name).joined(separator: " ")
                == "none kill stop cut cut-there cut-back resets apiserver drain all slow-backend fleet")
        #expect(Self.cluster.map(\.name) == ["leader", "death", "starved", "port", "split", "registry"])
    }

    @Test(arguments: continuity + cluster)
    func scenariosAreValidAndDeclareWhetherTheyNeedRoot(experiment: Experiment) throws {
        let scenarios = try experiment.scenarios.map {
            try ScenarioReader.read(text: $0, name: experiment.name, file: "built-in")
        }
        if !scenarios.isEmpty { #expect(scenarios.contains(where: \.needsRoot) == (experiment.rootOnlyPart != nil)) }
    }

    @Test(arguments: UpgradePlan.Method.allCases, UpgradePlan.Program.allCases)
    func upgradeRoundsTakeTurnsWithPausesFromTheSeed(method: UpgradePlan.Method, program: UpgradePlan.Program) throws {
        var plan = UpgradePlan()
        (plan.method, plan.program, plan.connectInterval, plan.streams) = (method, program, .milliseconds(1), 10_000)
        let scenario = try ScenarioReader.read(text: plan.scenario, name: "upgrade", file: "built-in")
        let rounds = Schedule.sequence(scenario, seed: 1)
        let targets: [Target] = (program == .client ? [] : [.eachServer]) + (program == .server ? [] : [.named("worker-1")])
        #expect(rounds.map(\.plan.who) == (method == .none ? [] : Array(repeatElement(targets, count: 10).joined())))
        #expect(rounds.allSatisfy { (.milliseconds(1_500)...(.milliseconds(2_500))).contains($0.at) })
        #expect(
            rounds == Schedule.sequence(scenario, seed: 1) && (rounds.isEmpty || rounds != Schedule.sequence(scenario, seed: 2)))
    }

    @Test(arguments: [(500, true), (5_000, false)])
    func onlyAnUpgradeThatOverflowsMayLogErrors(streams: Int, checksLogs: Bool) throws {
        var plan = UpgradePlan()
        (plan.method, plan.streams) = (.restart, streams)
        let scenario = try ScenarioReader.read(text: plan.scenario, name: "upgrade", file: "built-in")
        #expect(scenario.expectations.contains(.cleanLogs) == checksLogs)
    }

    @Test func aReportSeparatesSkipsFromFailures() async throws {
        var report = SuiteReport(machine: "")
        for experiment in [
            Experiment(name: "root", title: "", rootOnlyPart: "root") { _ in throw TestError("it ran") },
            Experiment(name: "unsupported", title: "") { _ in throw TestError("no nft", isUnsupported: true) },
        ] { try await report.run(experiment, in: Self.context, isRoot: false) }
        #expect(report.skipped.keys.sorted() == ["root", "unsupported"] && report.failures.isEmpty)
        try await report.run(
            Experiment(name: "error", title: "") { _ in throw TestError("timeout") }, in: Self.context, isRoot: false)
        #expect(report.failures == ["timeout"] && report.text.contains("error: BROKEN: timeout"))
    }

    @Test func theFleetMustRecoverSoonAndSpreadOut() {
        func failures(recovered: Double = 10, peak: Int = 25, overflows: Int = 0) -> Int {
            FleetOutcome(clients: 150, gathered: 1, lost: 100, recovered: recovered, peak: peak, overflows: overflows).failures
                .count
        }
        #expect(failures() == 0)
        #expect(failures(recovered: 10.1) == 1)
        #expect(failures(peak: 26) == 1)
        #expect(failures(overflows: 1) == 1)
    }

    /// The kill is at 1000 ms. A request is its start and its duration, which is negative for a failure.
    @Test(
        arguments: [
            ([(900, 2), (999, -5), (1_010, -1), (1_020, 80), (1_200, 2)], nil),
            ([(900, -2), (1_010, 2), (1_200, 2)], "before the kill"),
            ([(1_010, 400), (1_500, 2)], "first answer"), ([(1_010, -2)], "first answer"),
            ([(1_010, 2), (1_200, -2)], "from then on"),
        ] as [([(Double, Double)], String?)])
    func aMappedPortMayFailOnlyUntilItsFirstAnswer(requests: [(Double, Double)], failure: String?) {
        let results = requests.map {
            RequestResult(
                path: .forward, atMs: $0, tookMs: abs($1), connectedMs: nil, tlsMs: nil, ok: $1 > 0, error: nil, server: nil)
        }
        var (samples, outcome) = (MappedPortSamples(), ClusterOutcome(name: "port", title: "", folder: ""))
        samples.add(RequestsReport(startedAtMs: 0, intervalMs: 10, requests: results), killedAt: 1_000, isSurvivor: true)
        samples.report(into: &outcome)
        #expect(outcome.failures.map { $0.contains(failure ?? "") } == (failure == nil ? [] : [true]))
        if failure == nil { #expect(outcome.facts.map(\.value) == [1, 1, 1]) }
    }

    @Test func kernelCountersAreParsed() {
        let tables = "Ip: A B\nIp: 1 2\nTcp: ActiveOpens PassiveOpens\nTcp: 3 4\nTcpExt: ListenOverflows\nTcpExt: 5\n"
        #expect(["PassiveOpens", "ListenOverflows", "A"].map { KernelCounters.value($0, in: tables) } == [4, 5, nil])
        let sockets = [("ESTAB", 12), ("ESTAB", 123), ("CLOSE-WAIT", 12), ("ESTAB", 12)].map {
            "\($0) 0 0 a:1 b:2 users:((\"p\",pid=\($1),fd=9))\n\t cubic bytes_sent:10 bytes_acked:11 bytes_received:7\n"
        }
        let bytes = SocketBytes(ss: sockets.joined(), pid: 12)
        #expect((bytes.connections, bytes.sent, bytes.received) == (2, 20, 14))
    }

    // MARK: The JSON keys of the first release

    private func keys(_ outcome: some ExperimentOutcome, at path: String...) throws -> String {
        var value = try JSONSerialization.jsonObject(with: outcome.json())
        for key in path {
            value = try #require((value as? [String: Any])?[key])
            value = (value as? [Any])?.first ?? value
        }
        return try #require(value as? [String: Any]).keys.sorted().joined(separator: " ")
    }

    @Test func continuityKeepsItsKeys() async throws {
        var run = StreamRun("kill", .failed(.new, .inFlight), .slowest(.new, .milliseconds(300)))
        run.streams(on: 1, .reset, at: 110.25)
        run.streams(on: 2, .open)
        run.request(at: 110, failure: "reset")
        let outcome = ContinuityOutcome(name: "kill", title: "kill", judgement: .init(run.result), voided: 0, folder: "")
        #expect((outcome.judgement.requests, outcome.judgement.failed, outcome.judgement.underWayFailed) == (400, 0, 1))
        #expect(outcome.lines[1] == "    affected streams: 1 reset (last reset after 250 ms); others: 1 open")
        var report = SuiteReport(machine: "")
        let fleet = FleetOutcome(clients: 1, gathered: 1, lost: 1, recovered: 1, peak: 0, overflows: 0)
        for outcome in [outcome, fleet] as [any ExperimentOutcome] {
            try await report.run(Experiment(name: "", title: "") { _ in outcome }, in: Self.context, isRoot: false)
        }
        #expect(try self.keys(report) == "date failed fleet machine outcomes skipped version")
        #expect(try self.keys(report, at: "fleet") == "broken clients gathered lost overflows peak recovered")
        #expect(try self.keys(report, at: "outcomes") == "folder judgement name title voided")
        #expect(
            try self.keys(report, at: "outcomes", "judgement") == """
                allowed broken control_slowest failed failures is_void last_reset longest_gap median others p99 requests slowest \
                streams struck under_way under_way_failed
                """)
    }

    @Test func clusterKeepsItsKeys() throws {
        var outcome = ClusterOutcome(name: "leader", title: "", folder: "")
        outcome.check(Timings("row", [.init(took: 1, control: 1)], limit: 500))
        outcome.record("fact", 1, "s")
        #expect(try self.keys(outcome) == "facts failures folder name rows seconds title")
        #expect(try self.keys(outcome, at: "facts") == "title unit value")
        #expect(
            try self.keys(outcome, at: "rows")
                == "allowed_misses control count limit median misses never p98 p99 slowest title values verdict voided")
    }

    @Test func upgradeKeepsItsKeys() throws {
        var (run, plan) = (StreamRun.upgrade(), UpgradePlan())
        plan.limit = 2_000
        run.history.faults[0].failure = "refused"
        run.history.stalls = [(109.0, 0.9), (111, 0.25)].map { StallSample(t: $0.0, seconds: $0.1, isBulk: false) }
        let outcome = UpgradeOutcome(plan, run.result)
        #expect(outcome.rounds.map(\.longestStallMs) == [250] && outcome.rounds.map(\.openStreams) == [10])
        #expect(
            try self.keys(outcome) == """
                bytes carrier ends failed_requests failures far_ends harms inconclusive late_requests limit \
                longest_bulk_stall_ms longest_stall_ms median_request_ms pace_ms refused_requests request_errors requests rounds \
                seed slowest_control_ms slowest_request_ms streams who
                """)
        #expect(
            try self.keys(outcome, at: "rounds") == """
                began_ms carried ended_ms failed_requests is_another longest_bulk_stall_ms longest_stall_ms lost open_fds \
                open_streams pids problem resident_bytes server slowest_request_ms waited_ms who
                """)
    }
}
