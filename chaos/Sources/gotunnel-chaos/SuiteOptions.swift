import ArgumentParser
import Foundation
import Scenarios
import TestKit
import Workloads

/// The options that `continuity`, `cluster` and `upgrade` share, and the way they report.
struct ReportOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The directory with the programs.", valueName: "folder"))
    var programs = Paths.programs

    @Option(help: ArgumentHelp("Where reports and logs go. Default: reports/SUBCOMMAND.", valueName: "folder"))
    var report: String?

    @Flag(help: "Print the report as JSON.")
    var json = false

    /// Runs `body`, writes NAME.json and NAME.txt and prints one of them. Throws the exit code unless everything passed.
    func run(
        _ name: String, _ body: @escaping @Sendable (ExperimentContext) async throws -> any ExperimentOutcome
    ) async throws
        -> any ExperimentOutcome
    {
        OpenFiles.raiseLimit()
        let (programs, directory) = (Paths.absolute(self.programs), Paths.absolute(self.report ?? "reports/\(name)"))
        try Paths.checkPrograms(programs)
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        let screen = LiveScreen(name: name, isQuiet: false)
        let context = ExperimentContext(
            programs: programs, harness: Paths.own, machine: Machine.description, directory: directory, log: screen.say)
        guard let outcome = try await RunCommand.untilStopped({ try await body(context) }) else {
            screen.say("interrupted; cleanup is complete")
            throw ExitCode(130)
        }
        let (json, text) = (try outcome.json(), Data(outcome.text.utf8))
        try json.write(to: URL(filePath: "\(directory)/\(name).json"))
        try text.write(to: URL(filePath: "\(directory)/\(name).txt"))
        FileHandle.standardOutput.write(self.json ? json : text)
        if !outcome.failures.isEmpty { throw ExitCode(1) }
        if outcome.isInconclusive { throw ExitCode(75) }
        return outcome
    }
}

/// The options of a subcommand that runs a list of experiments.
struct SuiteOptions: ParsableArguments {
    static let exitCodes = """
        Exit code 0: all expectations held; 1: one was broken; 75: something was
        skipped, or the machine was too busy to tell; 130: interrupted, after cleanup.
        """

    @OptionGroup var output: ReportOptions

    @Option(help: ArgumentHelp("Run only this experiment; may be repeated.", valueName: "name"))
    var only: [String] = []

    @Flag(help: "Exit with 0 even if an experiment cannot run on this machine.")
    var allowSkips = false

    @Flag(help: "List the experiments and exit.")
    var list = false

    func validate(against experiments: [Experiment]) throws {
        let names = experiments.map(\.name)
        if let unknown = self.only.first(where: { !names.contains($0) }) {
            throw ValidationError("there is no experiment \"\(unknown)\"; choose from: \(names.joined(separator: " "))")
        }
    }

    func run(_ name: String, _ experiments: [Experiment]) async throws {
        if self.list {
            for experiment in experiments {
                let column = experiment.name.padding(toLength: 14, withPad: " ", startingAt: 0)
                TrafficOutput.line(column + experiment.title + (experiment.needsRoot ? " (needs root)" : ""))
            }
            return
        }
        let selected = experiments.filter { self.only.isEmpty || self.only.contains($0.name) }
        let outcome = try await self.output.run(name) { context in
            var report = SuiteReport(machine: Machine.description)
            for experiment in selected { try await report.run(experiment, in: context, isRoot: geteuid() == 0) }
            return report
        }
        if let report = outcome as? SuiteReport, !report.skipped.isEmpty, !self.allowSkips { throw ExitCode(75) }
    }
}
