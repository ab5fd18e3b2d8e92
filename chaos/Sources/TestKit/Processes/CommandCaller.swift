import Support

/// The output of a command and why it failed.
package struct CommandOutcome: Sendable, Equatable {
    package var output: [UInt8]
    /// One printable line; nil if the command succeeded.
    package var failure: String?

    package init(output: [UInt8] = [], failure: String? = nil) {
        self.output = output
        self.failure = failure
    }
}

/// Runs commands for code that records a failure and carries on. Tests substitute a fake.
package protocol CommandCaller: Sendable {
    /// Runs a command to completion. It is killed on timeout or cancellation.
    func call(_ words: [String], within timeout: Duration) async -> CommandOutcome
}

/// Runs commands on this machine.
package struct ProgramCaller: CommandCaller {
    package init() {}

    package func call(_ words: [String], within timeout: Duration) async -> CommandOutcome {
        do {
            let result = try await Command.result(of: words, within: timeout)
            return CommandOutcome(output: Array(result.output.utf8), failure: result.failure.map { PrintableText.clean($0) })
        } catch is CancellationError {
            return CommandOutcome(failure: "cancelled")
        } catch {
            return CommandOutcome(failure: PrintableText.clean(String("\(error)".prefix { $0 != "\n" })))
        }
    }
}
