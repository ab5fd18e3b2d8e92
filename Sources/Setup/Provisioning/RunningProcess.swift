import FoundationEssentials

/// A process in this network namespace. One that has ended meanwhile, or is another user's, has no command and no environment.
package struct RunningProcess: Sendable {
    private let directory: String

    package static var all: [RunningProcess] {
        let namespace = { (pid: String) in try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(pid)/ns/net") }
        let own: String? = namespace("self")
        let entries: [String] = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return entries.filter { Int($0) != nil && namespace($0) == own }.map { RunningProcess(directory: "/proc/\($0)") }
    }

    package var command: [String] { self.words(in: "cmdline") }

    package var environment: [String: String] {
        self.words(in: "environ").reduce(into: [:]) { variables, word in
            if let separator = word.firstIndex(of: "=") {
                variables[String(word[..<separator])] = String(word[separator...].dropFirst())
            }
        }
    }

    private func words(in file: String) -> [String] {
        (try? FileChanges.read("\(self.directory)/\(file)"))?.text.split(separator: "\0").map(String.init) ?? []
    }
}
