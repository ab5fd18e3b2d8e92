import Identity
import Settings
import StateFiles
import Support

/// Why a daemon cannot start, with the exit code for systemd.
package struct StartupError: Error, CustomStringConvertible {
    /// The codes are those of sysexits.h.
    package enum Code: Int32, Sendable {
        case unavailable = 69
        case internalError = 70
        case temporary = 75
        case refused = 77
        case configuration = 78
    }

    package let description: String
    package let code: Code

    package init(_ description: String, _ code: Code) {
        self.description = description
        self.code = code
    }
}

extension StartupError {
    /// The exit code for an error that does not carry one.
    static func exitCode(for error: any Error) -> Int32 {
        switch error {
        // A full disk or a permission error may be temporary, so the supervisor should retry.
        case let problem as StateProblem where problem.kind == .system: Code.unavailable.rawValue
        case is SettingsError, is SecretError, is StateProblem, is TokenError, is TokenRingError, is NamePatternError:
            Code.configuration.rawValue
        default: Code.internalError.rawValue
        }
    }
}

extension StartupError {
    /// Runs `body` and reports its error as a problem with the configuration key `key`.
    package static func naming<Value>(_ key: String, _ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch {
            throw StartupError("\(key): \(error)", .configuration)
        }
    }
}

extension SecretSource {
    /// The configuration key or environment variable that it came from.
    package var key: String {
        switch self {
        case .inline: "token"
        case .file(let path): "token_file (\(PrintableText.clean(path)))"
        case .listed(_, let place): "tokens_file (\(place))"
        case .environment: "token ($\(Self.variable))"
        }
    }
}
