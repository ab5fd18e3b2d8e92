import ArgumentParser
import Foundation
import Scenarios
import Synchronization

/// Prints why a command cannot proceed, and gives the exit code to throw.
enum Refusal {
    /// A usage error.
    static func of(_ line: String) -> ExitCode { self.exit(64, "gotunnel-chaos: \(line)") }

    static func exit(_ code: Int32, _ message: String) -> ExitCode {
        FileHandle.standardError.write(Data("\(message)\n".utf8))
        return ExitCode(code)
    }
}

/// Default locations.
enum Paths {
    static func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : "\(FileManager.default.currentDirectoryPath)/\(path)"
    }

    /// This executable.
    static var own: String {
        (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? self.absolute(CommandLine.arguments[0])
    }

    /// `bin` in a checkout, else the directory of this executable.
    static var programs: String {
        guard !FileManager.default.isExecutableFile(atPath: "bin/gotunnel-server") else { return "bin" }
        return URL(filePath: self.own).deletingLastPathComponent().path
    }

    static var scenarios: String { ScenarioReader.folder(program: self.own) }

    static func checkPrograms(_ folder: String) throws {
        for program in ["gotunnel-server", "gotunnel-client", "gotunnelctl"] {
            guard FileManager.default.isExecutableFile(atPath: "\(folder)/\(program)") else {
                throw Refusal.of("\(folder)/\(program) is missing: run make build, or pass their directory with --programs")
            }
        }
    }
}

/// Prints events line by line and, on a terminal, a progress line below them.
final class LiveScreen: Sendable {
    private let name: String
    private let isQuiet: Bool
    private let isTerminal = isatty(STDERR_FILENO) == 1
    private let hasLine = Mutex(false)

    init(name: String, isQuiet: Bool) {
        self.name = name
        self.isQuiet = isQuiet
    }

    func say(_ text: String) {
        guard !self.isQuiet else { return }
        self.hasLine.withLock { hasLine in
            self.write((hasLine ? "\r\u{1b}[K" : "") + "\(self.name): \(text)\n")
            hasLine = false
        }
    }

    /// - Parameter text: at most 80 columns; nil ends the progress line.
    func progress(_ text: String?) {
        guard !self.isQuiet, self.isTerminal else { return }
        self.hasLine.withLock { hasLine in
            if let text {
                self.write("\r\u{1b}[K\(text)")
                hasLine = true
            } else if hasLine {
                self.write("\n")
                hasLine = false
            }
        }
    }

    private func write(_ text: String) { FileHandle.standardError.write(Data(text.utf8)) }
}

/// Draws the timeline with the `plot` script beside the scenarios.
enum Plot {
    static func draw(_ folder: String, scenarios: String, say: (String) -> Void) {
        let script = "\(scenarios)/plot"
        guard FileManager.default.isExecutableFile(atPath: script) else {
            return say("no timeline: \(script) is missing")
        }
        let process = Process()
        process.executableURL = URL(filePath: script)
        process.arguments = ["\(folder)/results.json", "--output", "\(folder)/timeline.svg", "--png", "\(folder)/timeline.png"]
        process.standardInput = FileHandle.nullDevice
        // No __pycache__ in an installation: uninstalling would leave it behind.
        process.environment = ProcessInfo.processInfo.environment.merging(["PYTHONDONTWRITEBYTECODE": "1"]) { $1 }
        do {
            try process.run()
            process.waitUntilExit()
            if process.terminationStatus != 0 { say("no timeline: \(script) failed") }
        } catch {
            say("no timeline: cannot run \(script)")
        }
    }
}

/// The host, for reports.
enum Machine {
    static var description: String {
        let info = ProcessInfo.processInfo
        return "\(info.activeProcessorCount) cores, \(info.physicalMemory >> 30) GiB, \(info.operatingSystemVersionString)"
    }
}
