import Support

/// Lays a report out so that its end says all that matters: what passed, then the warnings, then the faults. Pure.
struct ReportText {
    /// A line, and the headings of all daemons that have it.
    private struct Problem {
        let finding: Finding
        var headings: [String]
    }

    private let sections: [(heading: String, findings: [Finding])]

    init(_ sections: [DoctorReport.Section]) {
        self.sections = sections.map { (Self.heading(of: $0), Self.merged($0.checks)) }
    }

    var text: String {
        let warnings: [Problem] = self.problems(.warning)
        let faults: [Problem] = self.problems(.fault)
        var paragraphs: [[String]] = self.sections.compactMap { heading, findings in
            let lines: [String] = findings.filter { $0.status == .ok || $0.status == .skipped }.map(Self.line)
            return lines.isEmpty ? nil : [heading] + lines
        }
        var headings: [String]?
        for problem in warnings + faults {
            if problem.headings != headings { paragraphs.append([problem.headings.joined(separator: ", ")]) }
            headings = problem.headings
            paragraphs[paragraphs.count - 1].append(Self.line(of: problem.finding))
        }
        paragraphs.append([self.summary(faults: faults.count, warnings: warnings.count)])
        return paragraphs.map { $0.joined(separator: "\n") + "\n" }.joined(separator: "\n")
    }

    private func problems(_ status: Finding.Status) -> [Problem] {
        var problems: [Problem] = []
        var places: [String: Int] = [:]
        for (heading, findings) in self.sections {
            for finding in findings where finding.status == status {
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
        let skipped: [Finding.Check] = self.sections.flatMap(\.findings).filter { $0.status == .skipped }.map(\.check)
        let unchecked: String = Finding.Check.allCases.filter(skipped.contains).map(\.rawValue).joined(separator: ", ")
        return "\(counted(faults, "fault")), \(counted(warnings, "warning")), \(skipped.count) skipped"
            + (unchecked.isEmpty ? "" : "; not checked: \(unchecked)")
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

    private static func heading(of section: DoctorReport.Section) -> String {
        let daemon: String = [section.role, section.name].compactMap(\.self).joined(separator: " ")
        return PrintableText.clean(daemon.isEmpty ? section.config : "\(daemon) (\(section.config))", limit: 1_000)
    }

    private static func line(of finding: Finding) -> String {
        func padded(_ word: String, to width: Int) -> String { word + String(repeating: " ", count: width - word.count) }
        let status: String = finding.status == .fault ? "FAULT" : finding.status.rawValue
        return "  " + padded(status, to: 9) + padded(finding.check.rawValue, to: 15) + (finding.subject.map { "\($0): " } ?? "")
            + finding.message + (finding.remedy.map { "; \($0)" } ?? "")
    }
}
