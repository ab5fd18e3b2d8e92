import Settings
import Workloads

/// Reads `expectations:` and `without:`.
enum ExpectationReader {
    /// The scenario's own expectations, followed by the default ones that it does not opt out of.
    static func read(_ section: Section) -> [Expectation] {
        let key = "expectations"
        let expectations = section.section(key)
        let own = expectations.map { self.expectations($0) } ?? []
        if expectations?.keys.isEmpty ?? !section.has(key) {
            section.report.problem(
                section.line(of: key), key, "the scenario has no expectation beyond the default ones",
                "write \(key): {failed_new: 0}")
        }
        let without = Set((section.list("without", .defaultExpectation, example: "[clean_logs]") ?? []).map(\.value))
        return own + Expectation.always.filter { !without.contains($0) }
    }

    private static func expectations(_ section: Section) -> [Expectation] {
        var expectations: [Expectation] = []
        for kind in Observation.Kind.allCases where kind != .watch && kind != .exec {
            if let count = section.value("failed_\(kind.rawValue)", .count) { expectations.append(.failed(kind, count)) }
            if let time = section.value("slowest_\(kind.rawValue)", .time) { expectations.append(.slowest(kind, time)) }
            if let time = section.value("p99_\(kind.rawValue)", .time) { expectations.append(.p99(kind, time)) }
        }
        if let time = section.value("longest_silence", .time) { expectations.append(.longestSilence(time)) }
        if let time = section.value("latest_event", .time) { expectations.append(.latestEvent(time)) }
        if let count = section.value("broken", .count) { expectations.append(.broken(count)) }
        if let time = section.value("recovered", .time) { expectations.append(.recovered(time)) }
        if let time = section.value("slowest_new_over_median", .time) { expectations.append(.slowestOverMedian(time)) }
        if let fate = section.value("affected_streams", .streamFate) { expectations.append(.affectedStreams(fate)) }
        if let handoff = section.value("handoff", .handoff) { expectations.append(handoff) }
        if let share = section.value("dial_hedges", .share) { expectations.append(.dialHedges(share)) }
        if let time = section.value("failover", .time) { expectations.append(.failover(time)) }
        if let time = section.value("death_detected", .time) { expectations.append(.deathDetected(time)) }
        if section.value("deaths", .only("none")) != nil { expectations.append(.noDeaths) }
        if let time = section.value("leaderless", .time) { expectations.append(.leaderless(time)) }
        if section.value("false_deaths", .only("none")) != nil { expectations.append(.noFalseDeath) }
        if section.value("ports", .only("kept")) != nil { expectations.append(.portsKept) }
        if section.value("leaders", .only("one_at_a_time")) != nil { expectations.append(.oneLeaderAtATime) }
        if let time = section.value("new_ports", .time) { expectations.append(.newPorts(time)) }
        if let time = section.value("etcd_outage_reported", .time) { expectations.append(.outageReported(time)) }
        if let time = section.value("agreement", .time) { expectations.append(.agreement(time)) }
        if let time = section.value("restarted_within", .time) { expectations.append(.restartedWithin(time)) }
        if let files = section.value("open_files", .number(0...100_000, example: "50")) { expectations.append(.openFiles(files)) }
        if let bytes = section.value("memory", .size(0...(16 << 30), example: "64MiB")) { expectations.append(.memory(bytes)) }
        section.finish()
        return expectations
    }
}

extension Rule where Value == Expectation.Count {
    /// `0`, `1%`, `2 per fault`, `in_flight`.
    static let count = Rule("a number, a share such as 1%, 2 per fault, or in_flight", example: "0") { text in
        if text == "in_flight" { return .inFlight }
        if text.hasSuffix("%") { return Double(text.dropLast()).flatMap { (0...100).contains($0) ? .share($0 / 100) : nil } }
        let words = text.split(separator: " ")
        guard let number = words.first.flatMap({ Int($0) }), number >= 0 else { return nil }
        if words.count == 1 { return .atMost(number) }
        return words.dropFirst() == ["per", "fault"] ? .perFault(number) : nil
    }
}

extension Rule where Value == String {
    /// Accepts only this word.
    static func only(_ word: String) -> Rule { Rule("\(word)", example: word) { $0 == word ? $0 : nil } }
}

extension Rule where Value == Expectation {
    static let handoff = Rule("all, or the number of connections that a handoff can carry", example: "all") { text in
        text == "all" ? .handoff(capacity: nil) : Int(text).flatMap { $0 >= 0 ? .handoff(capacity: $0) : nil }
    }

    /// The name of an expectation that is always checked.
    static let defaultExpectation = Rule(
        "one of \(Expectation.always.map(\.key).joined(separator: ", "))", example: "clean_logs"
    ) { text in Expectation.always.first { $0.key == text } }
}
