import Foundation
import Settings
import Support

/// Reads a scenario file. All its problems are thrown as one `SettingsError`, each with its line, key and a hint.
package enum ScenarioReader {
    private static let largest = 64 << 10

    /// The default directory of scenarios: `chaos` in the working directory, or else where `make install` puts them.
    ///
    /// - Parameter program: the path of this executable.
    package static func folder(
        program: String, isThere: (String) -> Bool = { FileManager.default.fileExists(atPath: $0) }
    ) -> String {
        let checkout = "chaos"
        // PREFIX/bin/gotunnel-chaos
        let prefix = program.split(separator: "/").dropLast(2).map { "/\($0)" }.joined()
        let installed = "\(prefix)/share/gotunnel/chaos"
        return !isThere(checkout) && isThere(installed) ? installed : checkout
    }

    /// The names of the scenarios in a directory, sorted.
    package static func names(in folder: String) throws -> [String] {
        do {
            return try FileManager.default.contentsOfDirectory(atPath: folder).filter { $0.hasSuffix(".yaml") }
                .map { String($0.dropLast(".yaml".count)) }.sorted()
        } catch {
            throw Problem(
                file: folder, line: nil, key: nil, message: "there are no scenarios here",
                hint: "pass their directory with --scenarios")
        }
    }

    /// The scenario is named after the file.
    package static func read(path: String) throws -> Scenario {
        guard let data = FileManager.default.contents(atPath: path), data.count <= self.largest else {
            throw Problem(
                file: path, line: nil, key: nil, message: "there is no such scenario (a file of at most 64 KiB)",
                hint: "see gotunnel-chaos list")
        }
        let file = path.split(separator: "/").last ?? ""
        let name = file.hasSuffix(".yaml") ? file.dropLast(".yaml".count) : file
        guard let text = String(fileBytes: [UInt8](data)) else {
            throw Problem(file: path, line: nil, key: nil, message: "not UTF-8 text", hint: "save it as UTF-8")
        }
        return try self.read(text: text, name: String(name), file: path)
    }

    package static func read(text: String, name: String, file: String) throws(SettingsError) -> Scenario {
        let report = Report(file: file)
        var scenario = Scenario(name: name, title: "")
        if let root = ConfigDocument.parse(text, report: report), let section = Section(root, path: "", line: 1, report: report) {
            scenario = self.scenario(section, name: name)
        }
        try report.throwProblems()
        return scenario
    }

    private static func scenario(_ section: Section, name: String) -> Scenario {
        var scenario = Scenario(name: name, title: section.value("title", .line) ?? "")
        if !section.has("title") {
            section.report.problem(1, "title", "a scenario needs a title", "write title: what it tests")
        }
        if let topology = section.section("topology") { scenario.topology = TopologyReader.read(topology) }
        if let traffic = section.section("traffic") { scenario.traffic = TrafficReader.read(traffic) }
        scenario.streams = section.section("streams").map(StreamProfile.init)
        scenario.duration = section.value("duration", .time) ?? scenario.duration
        scenario.warmup = section.value("warmup", .time) ?? scenario.warmup
        var places: [String] = []
        for fault in section.sections("faults", example: "{do: kill, who: leader, every: 5s, for: 1s}") ?? [] {
            guard let plan = FaultReader.read(fault) else { continue }
            scenario.faults.append(plan)
            places.append(fault.path)
        }
        scenario.expectations = ExpectationReader.read(section)
        scenario.settle = section.value("settle", .time) ?? self.settle(scenario)
        section.finish()
        ScenarioValidator(scenario: scenario, file: section).check(places)
        return scenario
    }

    /// The default is long enough to observe `agreement`.
    private static func settle(_ scenario: Scenario) -> Duration {
        var settle = scenario.settle
        for case .agreement(let limit) in scenario.expectations { settle = max(settle, limit) }
        return settle
    }
}
