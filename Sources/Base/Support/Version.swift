import Glibc

/// The version that all programs report in `--version`, status and metrics.
package enum Version {
    /// Semantic version, `major.minor.patch`.
    package static let current = "0.8.0"

    /// The version of the installed package, which between releases also names the commit; nil if this program is not installed.
    /// The file is read once, on first use. A daemon does that at startup, before an upgrade can replace the file.
    package static let build: String? = {
        var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let length: Int = readlink("/proc/self/exe", &path, path.count)
        let prefix = String(decoding: path.prefix(max(0, length)), as: UTF8.self).split(separator: "/").dropLast(2)
        let text: String? = SmallFile.text(at: "/" + (prefix + ["lib/gotunnel/version"]).joined(separator: "/"))
        return text?.split(separator: "\n").first.map { PrintableText.clean(String($0), limit: 64) }
    }()

    /// As a daemon names itself to others: `gotunnel/0.5.0`, or `gotunnel/0.5.0 (0.5.0+12.g1a2b3c4)`.
    package static let software: String =
        "gotunnel/\(Self.current)" + (Self.build.flatMap { $0 == Self.current ? nil : " (\($0))" } ?? "")

    /// The two parts of another daemon's `software`.
    package static func parts(of software: String) -> (version: String, build: String?) {
        guard software.hasPrefix("gotunnel/"), software.hasSuffix(")"), let space = software.firstIndex(of: " "),
            software[space...].hasPrefix(" (")
        else { return (software, nil) }
        return (String(software[..<space]), String(software[space...].dropFirst(2).dropLast()))
    }

    /// The most exact of the two, for display.
    package static func exact(_ version: String, build: String?) -> String {
        build ?? String(version.hasPrefix("gotunnel/") ? version.dropFirst("gotunnel/".count) : version[...])
    }
}
