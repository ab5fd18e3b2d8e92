import Addresses

extension MetricsSettings {
    /// A daemon under its unit may not bind a lower port.
    private static let portRule: Rule<Int> = .number(1_024...65_535, example: "17090")

    /// Returns nil if the section is invalid.
    static func decode(_ section: Section) -> MetricsSettings? {
        let earlierProblems: Int = section.report.count
        let port: Int? = section.value("port", Self.portRule)
        let sources: [CIDR]? = section.list("allow_from", .cidr.with(example: "\"10.0.0.0/24\""))?.map(\.value)
        section.finish()
        guard section.report.count == earlierProblems else { return nil }
        guard let port else {
            section.report.problem(section.line, section.path, "it needs a port", Hint.addition("port: 17090"))
            return nil
        }
        if let sources, sources.isEmpty {
            section.report.problem(
                section.line(of: "allow_from"), section.keyPath("allow_from"), "it lists no range",
                "add the address of Prometheus, or remove the key to listen on 127.0.0.1")
            return nil
        }
        return MetricsSettings(port: port, sources: sources)
    }
}
