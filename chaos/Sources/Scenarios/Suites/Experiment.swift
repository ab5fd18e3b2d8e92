import Foundation
import Support
import TestKit

/// One item of `continuity` or `cluster`. Most run a scenario; those that the scenario language cannot express drive a `Deployment`.
package struct Experiment: Sendable {
    package let name: String
    package let title: String
    /// What is skipped without root: the experiment's name for all of it.
    var rootOnlyPart: String?
    /// The text of the scenarios that it runs.
    var scenarios: [String] = []
    let run: @Sendable (ExperimentContext) async throws -> any ExperimentOutcome

    package var needsRoot: Bool { self.rootOnlyPart == self.name }
}

/// Where an experiment finds the programs and writes its files.
package struct ExperimentContext: Sendable {
    let programs: String
    /// The path of gotunnel-chaos.
    let harness: String
    /// A description of this host, for reports.
    let machine: String
    private(set) var directory: String
    private(set) var log: @Sendable (String) -> Void

    package init(programs: String, harness: String, machine: String, directory: String, log: @escaping @Sendable (String) -> Void)
    {
        (self.programs, self.harness, self.machine) = (programs, harness, machine)
        (self.directory, self.log) = (directory, log)
    }

    func child(_ name: String) -> ExperimentContext {
        var child = self
        child.directory += "/\(name)"
        child.log = { [log] in log("\(name): \($0)") }
        return child
    }

    /// The context for a repetition, which keeps the files of the earlier attempts.
    func attempt(_ number: Int) -> ExperimentContext {
        var attempt = self
        if number > 1 { attempt.directory += "-\(number)" }
        return attempt
    }

    /// A scenario's `traffic` with nothing but short requests, so many per second on new and on kept connections.
    static func traffic(new: Double = 0, get: Double = 0) -> String {
        "traffic: {new: \(new), get: \(get), watches: 0, execs: 0, lists: 0, uploads: 0, mapped: 0}"
    }

    /// Runs a scenario. It leaves the same report as `gotunnel-chaos run`, and the scenario's file to repeat it with.
    func run(_ yaml: String, seed: UInt64 = 1) async throws -> ChaosOutcome {
        let name = URL(filePath: self.directory).lastPathComponent
        let file = "\(self.directory)/\(name).yaml"
        var run = ChaosRun(try ScenarioReader.read(text: yaml, name: name, file: file), seed: seed)
        run.log = self.log
        let outcome = try await run.run(
            onTestCluster: .init(programs: self.programs, harness: self.harness, folder: self.directory))
        for line in outcome.inconclusive.prefix(3) { self.log("inconclusive: \(line)") }
        try Data("\(yaml)\n".utf8).write(to: URL(filePath: file))
        let command = "gotunnel-chaos run \(file) --seed \(seed)"
        try ChaosReport(outcome, command: command, machine: self.machine, version: Version.current).write(to: self.directory)
        return outcome
    }

    /// Creates a deployment without starting any node, and shuts it down after `body`.
    func deploy<Result>(
        _ topology: Topology, _ body: (Deployment, TrafficProcesses) async throws -> Result
    ) async throws -> Result {
        try ReportFolder.prepare(self.directory)
        return try await Deployment(topology, programs: self.programs).use { deployment in
            try await body(deployment, TrafficProcesses(deployment: deployment, harness: self.harness))
        }
    }
}
