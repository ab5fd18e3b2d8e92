import Foundation

/// The output directory of a run. The files of an earlier run are removed; a directory with foreign files is rejected.
package enum ReportFolder {
    /// The file that marks a directory as created by a run.
    private static let mark = ".gotunnel-chaos"
    private static let prefixes = ["state-", "results.", "summary.", "timeline."]
    private static let suffixes = [".log", ".json", ".jsonl", ".sock", ".yaml"]

    /// Creates the directory, or clears it.
    package static func prepare(_ folder: String) throws {
        let files = FileManager.default
        let names: [String]
        do {
            try files.createDirectory(atPath: folder, withIntermediateDirectories: true)
            names = try files.contentsOfDirectory(atPath: folder)
        } catch {
            throw TestError("\(folder) cannot be written; choose another --report")
        }
        guard names.isEmpty || names.contains(Self.mark) else {
            throw TestError("\(folder) holds files that no chaos run has written; name a new folder with --report")
        }
        do {
            try Data().write(to: URL(fileURLWithPath: "\(folder)/\(Self.mark)"))
            // Stale results would pass for those of a run that aborts early.
            for name in names
            where Self.prefixes.contains(where: name.hasPrefix) || Self.suffixes.contains(where: name.hasSuffix) {
                try files.removeItem(atPath: "\(folder)/\(name)")
            }
        } catch {
            throw TestError("\(folder) cannot be written; choose another --report")
        }
    }
}
