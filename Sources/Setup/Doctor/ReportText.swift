import AdminModel
import Support

/// Lays a report out so that its end says all that matters: what passed, then the warnings, then the faults. Pure.
struct ReportText {
    /// A line, and the headings of all daemons that have it.
    private struct Problem {
        let finding: Finding
        var headings: [String]
    }

    /// A screen of 24 lines, less the progress line of `--nodes`, a summary of two lines and the next prompt.
    private static let linesForParagraphs: Int = 20
    /// So few rows take no more room than their summary.
    private static let fewPassed: Int = 2

    private let sections: [DoctorReport.Section]

    init(_ sections: [DoctorReport.Section]) {
        self.sections = sections.map { section in
            var merged: DoctorReport.Section = section
            merged.checks = Self.merged(section.checks)
            return merged
        }
    }

    /// Has a row for every finding.
    var text: String {
        let paragraphs: [[String]] = self.sections.compactMap { section in
            let lines: [String] = section.checks.filter { $0.status == .ok || $0.status == .skipped }.map(Self.line)
            return lines.isEmpty ? nil : [Self.heading(of: [section])] + lines
        }
        return self.text(after: paragraphs, endingWith: nil)
    }

    /// Only names the checks that have passed. The machines that were asked share a paragraph, however many they are.
    func brief(width: Int) -> String {
        let groups: [[DoctorReport.Section]] = self.sections.map(\.config).withoutDuplicates().map { config in
            self.sections.filter { $0.config == config }
        }
        let openings: [[String]] = groups.map { [Self.heading(of: $0)] + Self.passed(in: $0) }
        // The skipped checks get what is left. A paragraph may end with a row that counts the rest, and an empty line follows.
        var room: Int = Self.linesForParagraphs - openings.joined().reduce(0) { $0 + Self.height(of: $1, width: width) }
        room -= 2 * groups.count
        var paragraphs: [[String]] = []
        for (group, opening) in zip(groups, openings) {
            let lines: [String] = opening + Self.skipped(in: group, width: width, room: &room)
            if lines.count > 1 { paragraphs.append(lines) }
        }
        return self.text(after: paragraphs, endingWith: paragraphs.last?.first)
    }

    private static func passed(in group: [DoctorReport.Section]) -> [String] {
        let findings: [Finding] = group.flatMap(\.checks)
        let passed: [Finding] = findings.filter { $0.status == .ok }
        if passed.isEmpty || (group.count == 1 && passed.count <= Self.fewPassed) { return passed.map(Self.line) }
        let doubted = Set<Finding.Check>(findings.filter { $0.status != .ok }.map(\.check))
        let checks: [Finding.Check] = Finding.Check.allCases.filter(Set(passed.map(\.check)).contains)
        let whole: String = checks.filter { !doubted.contains($0) }.map(\.rawValue).joined(separator: ", ")
        let partial: String = checks.filter(doubted.contains).map(\.rawValue).joined(separator: ", ")
        let parts: [String] = [whole, partial.isEmpty ? "" : "in part: \(partial)", "--verbose shows each"]
        return [Self.label(.ok) + parts.filter { !$0.isEmpty }.joined(separator: "; ")]
    }

    /// - Parameter room: the lines of the screen that are left for these rows.
    private static func skipped(in group: [DoctorReport.Section], width: Int, room: inout Int) -> [String] {
        let findings: [Finding] = group.flatMap { section -> [Finding] in
            section.checks.filter { $0.status == .skipped }.map { finding in
                guard group.count > 1, let name = section.name else { return finding }
                let subject: String = finding.subject.map { "\(name) (\($0))" } ?? name
                return finding.reworded(.skipped, about: subject, finding.message, remedy: finding.remedy)
            }
        }
        let rows: [String] = Self.merged(findings).map(Self.line)
        var shown: [String] = []
        for row in rows {
            let height: Int = Self.height(of: row, width: width)
            guard height <= room else { break }
            room -= height
            shown.append(row)
        }
        let rest: Int = rows.count - shown.count
        return rest == 0 ? shown : shown + [Self.label(.skipped) + "\(rest) more, which --verbose shows"]
    }

    private static func height(of line: String, width: Int) -> Int {
        LineWrapper(width: width).wrap(line).split(separator: "\n").count
    }

    /// Adds the warnings, the faults and the summary.
    /// - Parameter heading: that of the last paragraph, if problems may continue it.
    private func text(after opening: [[String]], endingWith heading: String?) -> String {
        let warnings: [Problem] = self.problems(.warning)
        let faults: [Problem] = self.problems(.fault)
        var paragraphs: [[String]] = opening
        var headings: [String]? = heading.map { [$0] }
        for problem in warnings + faults {
            if problem.headings != headings { paragraphs.append([PrintableText.list(problem.headings, limit: 10)]) }
            headings = problem.headings
            paragraphs[paragraphs.count - 1].append(Self.line(of: problem.finding))
        }
        paragraphs.append([self.summary(faults: faults.count, warnings: warnings.count)])
        return paragraphs.map { $0.joined(separator: "\n") + "\n" }.joined(separator: "\n")
    }

    private func problems(_ status: Finding.Status) -> [Problem] {
        var problems: [Problem] = []
        var places: [String: Int] = [:]
        for section in self.sections {
            let heading: String = Self.heading(of: [section])
            for finding in section.checks where finding.status == status {
                if let place = places[Self.line(of: finding)] {
                    problems[place].headings.append(heading)
                } else {
                    places[Self.line(of: finding)] = problems.count
                    problems.append(Problem(finding: finding, headings: [heading]))
                }
            }
        }
        return problems
    }

    private func summary(faults: Int, warnings: Int) -> String {
        let skipped: [Finding.Check] = self.sections.flatMap(\.checks).filter { $0.status == .skipped }.map(\.check)
        let unchecked: String = Finding.Check.allCases.filter(skipped.contains).map(\.rawValue).joined(separator: ", ")
        let leftOut: [String] = self.sections.flatMap { $0.leftOut ?? [] }.map { PrintableText.clean($0) }
        return "\(counted(faults, "fault")), \(counted(warnings, "warning")), \(skipped.count) skipped"
            + (unchecked.isEmpty ? "" : "; not checked: \(unchecked)")
            + (leftOut.isEmpty ? "" : "; left out: \(PrintableText.list(leftOut, limit: 5))")
    }

    /// Findings that differ only in their subjects become one. What has passed keeps a row for each subject.
    private static func merged(_ findings: [Finding]) -> [Finding] {
        var groups: [[Finding]] = []
        var places: [[String?]: Int] = [:]
        for finding in findings {
            let subject: String? = finding.status == .ok ? finding.subject : nil
            let key: [String?] = [finding.check.rawValue, finding.status.rawValue, subject, finding.message, finding.remedy]
            let place: Int = places[key] ?? groups.count
            if place == groups.count { groups.append([]) }
            places[key] = place
            groups[place].append(finding)
        }
        return groups.map { group in
            var seen: Set<String> = []
            let subjects: [String] = group.compactMap(\.subject).filter { seen.insert($0).inserted }
            return Finding(
                group[0].check, group[0].status, about: subjects.isEmpty ? nil : PrintableText.list(subjects, limit: 10),
                group[0].message, remedy: group[0].remedy)
        }
    }

    /// - Parameter group: sections with the same `config`.
    private static func heading(of group: [DoctorReport.Section]) -> String {
        let config: String = group.first?.config ?? ""
        let daemons: [String] = group.map { [$0.role, $0.name].compactMap(\.self).joined(separator: " ") }.filter { !$0.isEmpty }
        return PrintableText.clean(
            daemons.isEmpty ? config : "\(PrintableText.list(daemons, limit: 4)) (\(config))", limit: 1_000)
    }

    private static func line(of finding: Finding) -> String {
        let subject: String = finding.subject.map { "\($0): " } ?? ""
        let remedy: String = finding.remedy.map { "; \($0)" } ?? ""
        return Self.label(finding.status) + Self.padded(finding.check.rawValue, to: 15) + subject + finding.message + remedy
    }

    private static func label(_ status: Finding.Status) -> String {
        "  " + Self.padded(status == .fault ? "FAULT" : status.rawValue, to: 9)
    }

    private static func padded(_ word: String, to width: Int) -> String {
        word + String(repeating: " ", count: width - word.count)
    }
}
