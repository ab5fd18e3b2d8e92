import Settings
import Support

/// The text of a bug report: bounded sections of printable lines. Pure.
///
/// Even what may go in can quote a file or another machine, so every line is searched for secrets as well.
struct BundleText {
    static let sectionLimit: Int = 512 << 10
    static let totalLimit: Int = 8 << 20
    private static let longestLine: Int = 2_000

    private let secrets: [String]
    /// What comes before `:LINE:` in a message about a configuration or the cluster settings.
    private let fileEndings: [String]
    private(set) var text: String = "gotunnel bug report. It has names and addresses, but no token, key or password.\n"

    /// - Parameter configurations: their paths.
    init(secrets: [Secret], configurations: [String]) {
        // The longest go first, because one may contain another.
        self.secrets = Set(secrets.map { $0.reveal() }).sorted { $0.utf8.count > $1.utf8.count }
        self.fileEndings =
            [".yaml", ".yml", "settings"] + configurations.compactMap { $0.split(separator: "/").last.map(String.init) }
    }

    init(for configurations: [ConfigurationCheck]) {
        self.init(secrets: configurations.flatMap(KnownSecrets.of), configurations: configurations.map(\.path))
    }

    mutating func add(_ title: String, _ lines: [String]) {
        let end: Int = min(self.text.utf8.count + Self.sectionLimit, Self.totalLimit)
        self.text += "\n== \(self.shareable(title))\n"
        for (index, line) in lines.enumerated() {
            guard self.text.utf8.count < end else {
                self.text += "and \(counted(lines.count - index, "more line"))\n"
                return
            }
            self.text += self.shareable(line) + "\n"
        }
    }

    /// The line is cut last, so that no half of a secret escapes the search.
    func shareable(_ line: String) -> String {
        var line: String = self.withoutQuotedConfiguration(line)
        for secret in self.secrets where line.utf8.count >= secret.utf8.count {
            line = line.replacing(secret, with: ConfigOutline.withheld)
        }
        return PrintableText.clean(PrintableText.withoutSecrets(line.replacing("\t", with: "  ")), limit: Self.longestLine)
    }

    /// A message about a mistake quotes the file, where the mistake may be a secret in the wrong place. Only its place is kept.
    private func withoutQuotedConfiguration(_ line: String) -> String {
        for colon in line.indices where line[colon] == ":" {
            let number: Substring = line[colon...].dropFirst().prefix(while: \.isNumber)
            let isPlace: Bool = !number.isEmpty && line[number.endIndex...].hasPrefix(": ")
            if isPlace, self.fileEndings.contains(where: line[..<colon].hasSuffix) {
                return "\(line[..<number.endIndex]): \(ConfigOutline.withheld); see gotunnelctl config check"
            }
        }
        return line
    }
}

extension DoctorReport {
    /// The report as a server may read it: its texts are searched for secrets like those of a bug report.
    package func withoutSecrets(of configurations: [ConfigurationCheck]) -> DoctorReport {
        let text = BundleText(for: configurations)
        return DoctorReport(
            self.daemons.map { section in
                var section: Section = section
                section.checks = section.checks.map { finding in
                    let isFatal: Bool = finding.check == .configuration && finding.status == .fault
                    let advice =
                        "its daemon will not start again until gotunnelctl config check passes on \(section.name ?? "that machine")"
                    let message: String = text.shareable(finding.message)
                    let remedy: String? = finding.remedy.map(text.shareable)
                    var shared = Finding(
                        finding.check, finding.status, about: finding.subject.map(text.shareable), message,
                        remedy: isFatal ? (remedy.map { "\($0); " } ?? "") + advice : remedy)
                    shared.cause = finding.cause.map(text.shareable)
                    return shared
                }
                return section
            })
    }
}
