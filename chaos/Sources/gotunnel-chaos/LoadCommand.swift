import ArgumentParser
import Foundation
import Synchronization
import UnixSignals
import Workloads

/// `gotunnel-chaos load`.
struct LoadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "load",
        abstract: "Runs the workload of one host against a stand-in apiserver.",
        discussion: """
            Sends requests, watches, lists, uploads and bidirectional streams, and
            verifies every byte, until SIGTERM or SIGINT. Prints `running` once every long
            stream is open.
            """)

    @Option(help: ArgumentHelp("The workload: a LoadPlan as JSON.", valueName: "file"))
    var plan: String

    @Option(help: ArgumentHelp("Appends observations to this file, as JSON Lines.", valueName: "file"))
    var output: String

    func run() async throws {
        OpenFiles.raiseLimit()
        guard let data = FileManager.default.contents(atPath: plan) else {
            throw ValidationError("--plan \(plan): no such file")
        }
        guard let plan = try? JSONDecoder().decode(LoadPlan.self, from: data) else {
            throw ValidationError("--plan \(self.plan): not a valid load plan")
        }
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let recorder = try Recorder(path: output, who: plan.who)
        let started = Started()
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask {
                let run = try await LoadRun(plan, recorder: recorder)
                started.run.withLock { $0 = run }
                TrafficOutput.line("running")
                try await Task.sleep(for: .seconds(Int32.max))
            }
            tasks.addTask { for await _ in signals { break } }
            // Returns on a signal, or throws if the load cannot start.
            try await tasks.next()
            tasks.cancelAll()
        }
        guard let run = started.run.withLock({ $0 }) else { return }
        try await run.stop()
    }
}

private final class Started: Sendable {
    let run = Mutex<LoadRun?>(nil)
}
