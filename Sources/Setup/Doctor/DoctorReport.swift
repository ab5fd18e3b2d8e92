/// The output of `gotunnelctl doctor`.
package struct DoctorReport: Sendable, Codable {
    /// The findings about one daemon, or about a file that does not say which daemon it is for.
    package struct Section: Sendable, Codable {
        var config: String
        var role: String?
        var name: String?
        var checks: [Finding]
        /// With `--nodes`: the machines that this controller has no diagnosis of.
        var leftOut: [String]?

        private enum CodingKeys: String, CodingKey { case config, role, name, checks, leftOut }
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

    package var text: String { ReportText(self.daemons).text }

    /// For a terminal of this width, on which a healthy report fits one screen.
    package func briefText(width: Int) -> String { ReportText(self.daemons).brief(width: width) }
}
