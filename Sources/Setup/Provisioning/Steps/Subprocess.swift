import FoundationEssentials
import Glibc
import Support

/// A program that has run to its end.
package struct Subprocess: Sendable {
    package let succeeded: Bool
    package let output: String
    package let errors: String

    private static let maximumOutput = 16 << 20

    /// Runs a program from `PATH` without standard input. Throws if it cannot be started, or outlasts `timeout`.
    /// A timeout or a cancellation kills it.
    package static func run(_ command: [String], timeout: Duration = .seconds(120)) async throws -> Subprocess {
        let finished: Spawn.Finished
        do {
            finished = try await Spawn.run(
                command, environment: ProcessInfo.processInfo.environment, searchesPath: true,
                output: .captured(limit: maximumOutput), timeout: timeout)
        } catch {
            throw SetupError(.unavailable, "cannot run \(command.first ?? ""): \(error)")
        }
        let line: String = command.joined(separator: " ")
        switch finished.end {
        case .exit, .signal:
            return Subprocess(
                succeeded: finished.end == .exit(0), output: String(decoding: finished.output, as: UTF8.self),
                errors: String(decoding: finished.errors, as: UTF8.self))
        case .cancelled: throw CancellationError()
        case .timedOut: throw SetupError(.temporary, "\(line) did not finish within \(timeout)")
        case .tooMuchOutput: throw SetupError(.unavailable, "\(line) has printed more than \(maximumOutput >> 20) MiB")
        case .unknown(let code):
            throw SetupError(.unavailable, "cannot get the exit status of \(line): \(String(cString: strerror(code)))")
        }
    }

    /// The standard output of a program that must succeed.
    @discardableResult
    package static func output(of command: [String], timeout: Duration = .seconds(120)) async throws -> String {
        let result = try await run(command, timeout: timeout)
        guard result.succeeded else {
            let reason = PrintableText.clean(result.errors.split(separator: "\n").suffix(3).joined(separator: " "), limit: 600)
            throw SetupError(.unavailable, "\(command.joined(separator: " ")) failed: \(reason)")
        }
        return result.output
    }
}
