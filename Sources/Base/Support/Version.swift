import Glibc

/// The version that all programs report in `--version`, status and metrics.
package enum Version {
    /// Semantic version, `major.minor.patch`.
    package static let current = "0.9.0"

    /// The oldest release that this program links with. It does not move with `current`.
    package static let oldestLinked = "0.8.0"

    /// The version of the installed package, which between releases also names the commit; nil if this program is not installed.
    /// The file is read once, on first use. A daemon does that at startup, before an upgrade can replace the file.
    package static let build: String? = {
        var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let length: Int = readlink("/proc/self/exe", &path, path.count)
        let prefix = String(decoding: path.prefix(max(0, length)), as: UTF8.self).split(separator: "/").dropLast(2)
        let text: String? = SmallFile.text(at: "/" + (prefix + ["lib/gotunnel/version"]).joined(separator: "/"))
        return text?.split(separator: "\n").first.map { PrintableText.clean(String($0), limit: 64) }
    }()

    /// As a daemon names itself to others: `gotunnel/0.9.0`, or `gotunnel/0.9.0 (0.9.0+12.g1a2b3c4)`.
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

    /// Whether `software`, a version with or without `gotunnel/`, is earlier than `release`. False if it names no version.
    package static func isEarlier(_ software: String, than release: String) -> Bool {
        guard let own = Self.numbers(of: software), let other = Self.numbers(of: release) else { return false }
        return own.lexicographicallyPrecedes(other)
    }

    /// Why that machine cannot be linked with, and what to do; nil unless `software` is earlier than `oldestLinked`.
    package static func refusal(of name: String, running software: String) -> String? {
        guard Self.isEarlier(software, than: Self.oldestLinked), let numbers = Self.numbers(of: software) else { return nil }
        return Self.refusal(of: name, describedAs: numbers.map(String.init).joined(separator: "."))
    }

    /// The same for a machine that is known to be too old by other means.
    package static func refusal(of name: String, describedAs version: String) -> String {
        "\(name) runs \(version): \(Self.upgradeStep)"
    }

    /// Whether a link has failed with such a text about that machine.
    package static func isRefusal(_ reason: String, of name: String) -> Bool {
        reason.hasPrefix("\(name) runs ") && reason.hasSuffix(Self.upgradeStep)
    }

    private static let upgradeStep: String = "install \(Self.oldestLinked) there first"

    /// Major, minor and patch.
    private static func numbers(of software: String) -> [UInt32]? {
        let version: Substring = Self.exact(software, build: nil).prefix { $0.isNumber || $0 == "." }
        let numbers: [UInt32] = version.split(separator: ".").prefix(3).compactMap { UInt32($0) }
        return numbers.count == 3 ? numbers : nil
    }
}
