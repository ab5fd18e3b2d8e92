import Support

/// The result of checking one expectation.
package struct Verdict: Codable, Sendable, Equatable {
    package enum Outcome: String, Codable, Sendable {
        case held, broken
        /// The machine was overloaded, or a fault could not be injected.
        case inconclusive = "void"
    }

    /// As the scenario file spells it: `slowest_new: 300ms`.
    package var expectation: String
    package var outcome: Outcome
    /// The measurement in a few words: `slowest 41 ms (control 12 ms)`.
    package var measured: String
    /// The first few violations.
    package var details: [String]

    package init(expectation: String, outcome: Outcome, measured: String, details: [String] = []) {
        self.expectation = expectation
        self.outcome = outcome
        self.measured = measured
        self.details = details
    }
}

extension Verdict {
    static func inconclusive(_ expectation: Expectation, _ why: String) -> Verdict {
        Verdict(expectation: expectation.line, outcome: .inconclusive, measured: why)
    }

    /// - Parameter details: may quote other processes, so they are sanitized for the terminal.
    static func of(_ expectation: Expectation, holds: Bool, _ measured: String, _ details: [String] = []) -> Verdict {
        Verdict(
            expectation: expectation.line, outcome: holds ? .held : .broken, measured: measured,
            details: details.prefix(20).map { PrintableText.clean($0) })
    }

    /// The verdict on a time limit. A miss on an overloaded machine is inconclusive, unless the overload cannot explain it.
    ///
    /// - Parameter excess: by how many seconds the limit was missed.
    static func timed(
        _ expectation: Expectation, holds: Bool, excess: Double = 0, control: Double, _ measured: String, _ details: [String] = []
    ) -> Verdict {
        if !holds, control > RunAnalysis.busy, excess <= control * RunAnalysis.blame {
            return .inconclusive(expectation, "the machine was overloaded: \(measured)")
        }
        return .of(expectation, holds: holds, measured, details)
    }
}

/// `41 ms`, `2.15 s`.
func readable(_ seconds: Double) -> String {
    seconds < 0.9995 ? "\(Int((seconds * 1_000).rounded())) ms" : "\((seconds * 100).rounded() / 100) s"
}
