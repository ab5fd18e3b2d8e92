import Foundation

/// The folder that a run writes to. What an earlier run has left there goes; a folder with files of anybody else is left alone.
package enum ReportFolder {
    /// In every folder that a run has made its own.
    private static let mark = ".gotunnel-chaos"
    private static let beginnings = ["state-", "results.", "summary.", "timeline."]
    private static let endings = [".log", ".json", ".jsonl", ".sock", ".yaml"]

    /// Makes the folder, or empties it.
    package static func prepare(_ folder: String) throws {
        let files = FileManager.default
        let names: [String]
        do {
            try files.createDirectory(atPath: folder, withIntermediateDirectories: true)
            names = try files.contentsOfDirectory(atPath: folder)
        } catch {
            throw StageError("\(folder) cannot be written; choose another --report")
        }
        guard names.isEmpty || names.contains(Self.mark) else {
            throw StageError("\(folder) holds files that no rehearsal has written; name a new folder with --report")
        }
        do {
            try Data().write(to: URL(fileURLWithPath: "\(folder)/\(Self.mark)"))
            // An old verdict would speak for a run that never got so far.
            for name in names
            where Self.beginnings.contains(where: name.hasPrefix) || Self.endings.contains(where: name.hasSuffix) {
                try files.removeItem(atPath: "\(folder)/\(name)")
            }
        } catch {
            throw StageError("\(folder) cannot be written; choose another --report")
        }
    }
}
