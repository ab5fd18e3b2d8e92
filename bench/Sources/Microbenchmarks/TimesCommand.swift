import ArgumentParser
import Benchmark
import Daemon

/// `Microbenchmarks times`: how long each workload takes.
struct TimesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "times", abstract: "Times each workload. \"each\" is the median for one unit: a frame, a stream, an entry.")

    @OptionGroup var arguments: BenchmarkArguments

    func run() throws {
        Memory.tune()
        let units = Dictionary(uniqueKeysWithValues: Workload.all.map { ($0.name, Double($0.units)) })
        BenchmarkColumn.register(
            BenchmarkColumn(
                name: "each", value: { $0.measurements.sorted()[$0.measurements.count / 2] / (units[$0.benchmarkName] ?? 1) },
                unit: .time))
        let suite = BenchmarkSuite(name: "")
        for workload in Workload.all { suite.register(benchmark: TimedWorkload(workload)) }
        var runner = BenchmarkRunner(
            suites: [suite], settings: self.arguments.settings,
            customDefaults: [Columns(["name", "each", "std", "iterations"]), WarmupIterations(10), MinTime(seconds: 0.5)])
        try runner.run()
    }
}

/// A workload as the benchmark library runs it.
private final class TimedWorkload: AnyBenchmark {
    private let workload: Workload
    private lazy var steps = self.workload.begin()
    let settings: [any BenchmarkSetting] = []

    init(_ workload: Workload) { self.workload = workload }

    var name: String { self.workload.name }

    func setUp() { self.steps.prepare() }
    func run(_ state: inout BenchmarkState) { self.steps.run() }
    func tearDown() {}
}
