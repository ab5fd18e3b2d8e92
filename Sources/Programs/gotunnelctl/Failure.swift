import AdminClient
import AdminModel
import ArgumentParser
import ClusterRecords
import Identity
import Provisioning
import Settings
import StateFiles

/// A command's failure: a message for standard error and an exit code from sysexits.h.
struct Failure: Error {
    /// One or more lines. A configuration error starts with its location instead of the program's name.
    let message: String
    let exitCode: Int32

    init(_ message: String, exitCode: Int32) {
        self.message = "gotunnelctl: \(message)"
        self.exitCode = exitCode
    }

    init(lines: String, exitCode: Int32) {
        self.message = lines
        self.exitCode = exitCode
    }

    /// Takes over the argument parser's message for wrong usage, which it would not wrap; `nil` for its other errors.
    init?(usage error: any Error) {
        let message: String = GotunnelCtl.fullMessage(for: error)
        guard GotunnelCtl.exitCode(for: error) == .validationFailure, !message.isEmpty else { return nil }
        self.init(lines: message, exitCode: ExitCode.validationFailure.rawValue)
    }

    /// Maps an error from the libraries; `nil` for the argument parser's errors, which it prints itself.
    init?(_ error: any Error) {
        switch error {
        case let error as Failure: self = error
        case let error as AdminClientError: self.init(error.description, exitCode: error.exitCode)
        case let error as OutdatedDaemon: self.init(error.description, exitCode: 69)
        case let error as EnrolmentError: self.init(error.description, exitCode: error.exitCode)
        case let error as SetupError: self.init(error.description, exitCode: error.kind.rawValue)
        case let error as SettingsError: self.init(lines: error.description, exitCode: 78)
        case let error as OptionError: self.init(error.description, exitCode: 64)
        case let error as SecretError: self.init(error.description, exitCode: 78)
        case let error as TokenError: self.init(error.description, exitCode: 78)
        case let error as StateProblem: self.init(error.description, exitCode: Self.exitCode(error.kind))
        default: return nil
        }
    }

    private static func exitCode(_ kind: StateProblem.Kind) -> Int32 {
        switch kind {
        case .system: 69
        case .badName: 64
        case .tooOpen, .damaged, .mismatch, .missing, .exists, .expired: 78
        }
    }
}
