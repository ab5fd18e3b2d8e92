import Support

/// The output of `gotunnelctl doctor`.
package struct DoctorReport: Sendable, Codable {
    /// The findings about one daemon, or about a file that does not say which daemon it is for.
    package struct Section: Sendable, Codable {
        var config: String
        var role: String?
        var name: String?
        var checks: [Finding]

        private enum CodingKeys: String, CodingKey { case config, role, name, checks }
    }

    package let faults: Int
    let warnings: Int
    let skipped: Int
    let daemons: [Section]

    private enum CodingKeys: String, CodingKey { case faults, warnings, skipped, daemons }

    init(_ sections: [Section]) {
        let statuses = sections.flatMap(\.checks).map(\.status)
        self.faults = statuses.count { $0 == .fault }
        self.warnings = statuses.count { $0 == .warning }
        self.skipped = statuses.count { $0 == .skipped }
        self.daemons = sections
    }

    package var text: String {
        let skipped = Set(self.daemons.flatMap(\.checks).filter { $0.status == .skipped }.map(\.check))
        let unchecked = Finding.Check.allCases.filter(skipped.contains).map(\.rawValue).joined(separator: ", ")
        let summary =
            "\(counted(self.faults, "fault")), \(counted(self.warnings, "warning")), \(self.skipped) skipped"
            + (unchecked.isEmpty ? "\n" : "; not checked: \(unchecked)\n")
        return (self.daemons.map(Self.text) + [summary]).joined(separator: "\n")
    }

    private static func text(of section: Section) -> String {
        let daemon = [section.role, section.name].compactMap(\.self).joined(separator: " ")
        let heading = PrintableText.clean(daemon.isEmpty ? section.config : "\(daemon) (\(section.config))", limit: 1_000)
        return ([heading] + section.checks.map(Self.line)).map { $0 + "\n" }.joined()
    }

    private static func line(of finding: Finding) -> String {
        func padded(_ word: String, to width: Int) -> String { word + String(repeating: " ", count: width - word.count) }
        let status = finding.status == .fault ? "FAULT" : finding.status.rawValue
        return "  " + padded(status, to: 9) + padded(finding.check.rawValue, to: 15) + (finding.subject.map { "\($0): " } ?? "")
            + finding.message + (finding.remedy.map { "; \($0)" } ?? "")
    }
}
