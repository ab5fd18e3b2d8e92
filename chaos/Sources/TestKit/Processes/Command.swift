import Glibc

/// The exit status and output of a command.
package struct CommandResult: Sendable, CustomStringConvertible {
    package let end: ProcessEnd
    package let output: String
    package let errors: String

    package var errorLines: [String] { self.errors.split(separator: "\n").map(String.init) }

    /// The first line of standard error, or else the exit status; nil if the command succeeded. Prefers a message for the user to
    /// the klog lines (`E1123 17:55:29 …`) that kubectl prints before it.
    package var failure: String? {
        guard self.end != .exit(0) else { return nil }
        let lines = self.errorLines
        return lines.first { !$0.contains(/^[EWI]\d{4}\s/) } ?? lines.first ?? "ended with \(self.end)"
    }

    package var description: String {
        "\(self.end)\nstandard output: \(self.output.suffix(2_000))\nstandard error: \(self.errors.suffix(2_000))"
    }
}

/// Runs commands to completion.
///
/// Output goes to files, not pipes, because a descendant (an ssh control master) may keep a pipe open after the command has
/// exited. A command survives this process and a ^C at its terminal: it may be the one that undoes a fault.
package enum Command {
    /// Runs a short system command, blocking the calling thread.
    ///
    /// - Returns: its standard output.
    /// - Throws: the first line of its standard error if it fails.
    @discardableResult
    package static func run(_ command: [String], input: String? = nil) throws -> String {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let process = try self.start(
            command, environment: [:], inputFile: try input.map { try folder.write("in", $0) }, in: folder)
        process.blockUntilExit()
        let result = self.result(of: process)
        if let failure = result.failure { throw TestError("\(command.joined(separator: " ")): \(failure)") }
        return result.output
    }

    /// Runs a command and returns its result, whatever its exit status.
    ///
    /// - Throws: if it cannot be started, times out or is cancelled. Its process group is killed then.
    package static func result(
        of command: [String], environment: [String: String] = [:], inputFile: String? = nil,
        within timeout: Duration = .seconds(30)
    ) async throws -> CommandResult {
        try await TemporaryFolder.with { folder in
            let process = try self.start(command, environment: environment, inputFile: inputFile, in: folder)
            if await process.waitForEnd(within: timeout) { return self.result(of: process) }
            process.signal(SIGKILL, toGroup: true)
            await process.kill()
            try Task.checkCancellation()
            let lastLines = process.logLines.suffix(25)
            throw TestError((["\(process.name) did not exit within \(timeout)"] + lastLines).joined(separator: "\n"))
        }
    }

    /// Runs a command that must succeed and returns its standard output.
    @discardableResult
    package static func output(
        of command: [String], environment: [String: String] = [:], within timeout: Duration = .seconds(30)
    ) async throws -> String {
        let result = try await self.result(of: command, environment: environment, within: timeout)
        guard result.failure == nil else { throw TestError("\(command.joined(separator: " ")) failed: \(result)") }
        return result.output
    }

    private static func start(
        _ command: [String], environment: [String: String], inputFile: String?, in folder: TemporaryFolder
    ) throws -> ChildProcess {
        guard let program = command.first else { throw TestError("the command is empty") }
        let redirection = inputFile.map { ["sh", "-c", "exec \"$@\" < \"$0\"", $0] } ?? []
        return try ChildProcess(
            redirection + command, name: program, output: folder["out"], log: folder["err"], environment: environment)
    }

    private static func result(of process: ChildProcess) -> CommandResult {
        CommandResult(end: process.end ?? .unseen, output: process.output, errors: process.log)
    }
}
