import ArgumentParser
import Foundation
import Scenarios
import Settings
import Support
import TestKit
import UnixSignals
import Workloads

/// `gotunnel-chaos run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs a chaos scenario and checks its expectations.",
        discussion: """
            Starts a test cluster of servers, clients and apiservers, sends traffic,
            injects the scenario's faults, and checks the recorded history. The report is
            a directory with summary.md, results.json, timeline.svg, timeline.png and the
            log of every process.

            Exit code 0: all expectations held. 1: one was broken, or an operation was
            refused or timed out. 75: inconclusive, because this machine lacks a
            prerequisite or was overloaded. 130: interrupted by a signal, after cleanup.
            """)

    @Argument(help: ArgumentHelp("A name from `list`, or a YAML file.", valueName: "scenario"))
    var scenario: String

    @Option(help: ArgumentHelp("The same seed gives the same faults at the same times. Default: random.", valueName: "number"))
    var seed: UInt64?

    @Option(help: ArgumentHelp("The directory for the report. Default: reports/chaos/SCENARIO-SEED.", valueName: "folder"))
    var report: String?

    @Option(help: ArgumentHelp("How long faults are injected, such as 2m. Default: the scenario's.", valueName: "time"))
    var duration: String?

    @Option(help: ArgumentHelp("The directory of the scenarios.", valueName: "folder"))
    var scenarios = Paths.scenarios

    @Option(help: ArgumentHelp("The directory of the programs under test.", valueName: "folder"))
    var programs = Paths.programs

    @Option(
        help: ArgumentHelp(
            "The directory of a build with fault hooks, for --mutant and for faults_build.", valueName: "folder"))
    var faultsPrograms = ".build/debug"

    @Option(help: ArgumentHelp("Enable a deliberate bug, to see whether the scenario catches it.", valueName: "name"))
    var mutant: String?

    @Option(
        help: ArgumentHelp("Run against the running cluster in this file. See chaos/README.md.", valueName: "file"))
    var cluster: String?

    @Option(help: ArgumentHelp("Confirm --cluster without a prompt, by giving the cluster's name.", valueName: "name"))
    var yes: String?

    @Flag(help: "Also use real kube-apiservers, if kube-apiserver, etcd and kubectl are on the PATH.")
    var kubernetes = false

    @Flag(help: "Print only the verdicts.")
    var quiet = false

    func run() async throws {
        OpenFiles.raiseLimit()
        let scenario = try Self.reading {
            try ScenarioReader.read(
                path: self.scenario.hasSuffix(".yaml") ? self.scenario : "\(self.scenarios)/\(self.scenario).yaml")
        }
        var chaos = ChaosRun(scenario, duration: try self.length(), seed: self.seed ?? UInt64.random(in: 1...999_999))
        let folder = Paths.absolute(self.report ?? "reports/chaos/\(scenario.name)-\(chaos.seed)")
        let screen = LiveScreen(name: scenario.name, isQuiet: self.quiet)
        (chaos.log, chaos.progress) = (screen.say, screen.progress)
        let outcome =
            if let cluster { try await self.run(chaos, onCluster: cluster, folder) } else {
                try await self.runOnTestCluster(chaos, folder)
            }
        guard let outcome else {
            screen.say("interrupted; cleanup is complete")
            throw ExitCode(130)
        }
        let report = ChaosReport(
            outcome, command: self.command(chaos.seed), machine: Machine.description, version: Version.current)
        try report.write(to: folder)
        Plot.draw(folder, scenarios: Paths.absolute(self.scenarios), say: screen.say)
        FileHandle.standardOutput.write(Data("\(report.verdictText)report: \(folder)/summary.md\n".utf8))
        if outcome.isBroken { throw ExitCode(1) }
        if outcome.isInconclusive { throw ExitCode(75) }
    }

    /// Nil if interrupted.
    private func runOnTestCluster(_ chaos: ChaosRun, _ folder: String) async throws -> ChaosOutcome? {
        let needsHooks = chaos.scenario.topology.needsFaultsBuild || self.mutant != nil
        var options = TestCluster.Options(
            programs: Paths.absolute(needsHooks ? self.faultsPrograms : self.programs), harness: Paths.own, folder: folder)
        options.environment["GOTUNNEL_FAULT"] = self.mutant
        try Paths.checkPrograms(options.programs)
        var chaos = chaos
        if self.kubernetes {
            let found = KubernetesPrograms.find()
            if let remark = found.remark { chaos.log(remark) }
            if case .all(let programs) = found { (options.kubernetes, chaos.scenario) = (programs, chaos.scenario.withKubectl()) }
        }
        return try await Self.untilStopped { [chaos, options] in try await chaos.run(onTestCluster: options) }
    }

    /// Asks for the operator's consent first. Nil if interrupted.
    private func run(_ chaos: ChaosRun, onCluster file: String, _ folder: String) async throws -> ChaosOutcome? {
        let run = RunningClusterRun(chaos, on: try Self.reading { try RunningClusterReader.read(path: file) })
        guard run.objections.isEmpty else { throw Refusal.exit(78, run.objections.joined(separator: "\n")) }
        FileHandle.standardOutput.write(Data((run.announcement.joined(separator: "\n") + "\n").utf8))
        let consent = run.guardian.consent(yes: self.yes, isTerminal: isatty(STDIN_FILENO) == 1) { prompt in
            FileHandle.standardOutput.write(Data(prompt.utf8))
            return readLine()
        }
        if case .refused(let reason) = consent { throw Refusal.exit(77, reason) }
        do { try ReportFolder.prepare(folder) } catch let error as TestError { throw Refusal.of(error.description) }
        return try await Self.untilStopped { try await run.run() }
    }

    /// Turns the errors of a file reader into messages and exit codes.
    static func reading<Value>(_ read: () throws -> Value) throws -> Value {
        do {
            return try read()
        } catch let error as SettingsError {
            throw Refusal.exit(78, "\(error)")
        } catch let error as Problem {
            throw Refusal.of(error.rendered)
        }
    }

    private func length() throws -> Duration? {
        guard let duration else { return nil }
        guard let length = DurationText.parse(duration), length > .zero else {
            throw Refusal.of("--duration \(duration): give a time such as 90s or 2m")
        }
        return length
    }

    /// The command that repeats this run.
    private func command(_ seed: UInt64) -> String {
        var words = ["gotunnel-chaos run \(self.scenario) --seed \(seed)"]
        if let duration { words.append("--duration \(duration)") }
        if let mutant { words.append("--mutant \(mutant)") }
        if let cluster { words.append("--cluster \(cluster)") }
        if kubernetes { words.append("--kubernetes") }
        return words.joined(separator: " ")
    }

    /// Runs `body`. On SIGTERM, SIGINT or SIGHUP it cancels it, waits for its cleanup, and returns nil.
    static func untilStopped<Result: Sendable>(
        _ body: @escaping @Sendable () async throws -> Result
    ) async throws -> Result? {
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup)
        let work = Task(operation: body)
        let watch = Task { for await _ in signals { work.cancel() } }
        defer { watch.cancel() }
        do {
            return try await work.value
        } catch let error as TestError {
            if work.isCancelled { return nil }
            throw Refusal.exit(error.isUnsupported ? 75 : 1, "chaos: \(error)")
        } catch {
            if work.isCancelled { return nil }
            throw error
        }
    }
}

/// `gotunnel-chaos list`.
struct ListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "Lists the scenarios and their prerequisites.")

    @Option(help: ArgumentHelp("The directory of the scenarios.", valueName: "folder"))
    var scenarios = Paths.scenarios

    @Flag(help: "Print only the names.")
    var names = false

    func run() throws {
        let names = try RunCommand.reading { try ScenarioReader.names(in: self.scenarios) }
        let width = names.map(\.count).max() ?? 0
        for name in names {
            if self.names {
                FileHandle.standardOutput.write(Data("\(name)\n".utf8))
                continue
            }
            let text: String
            do {
                let scenario = try ScenarioReader.read(path: "\(self.scenarios)/\(name).yaml")
                text = scenario.title + (scenario.needs.isEmpty ? "" : " (\(scenario.needs.joined(separator: ", ")))")
            } catch {
                text = "invalid: gotunnel-chaos run \(name) shows the errors"
            }
            FileHandle.standardOutput.write(
                Data("\(name.padding(toLength: width + 2, withPad: " ", startingAt: 0))\(text)\n".utf8))
        }
    }
}
