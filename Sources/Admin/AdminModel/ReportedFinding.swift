/// Something that a daemon has found wrong with itself.
package struct ReportedFinding: Codable, Sendable, Equatable {
    /// The faults that do no harm until a machine restarts or a controller is lost. Each raw value is a finding's subject, and a
    /// metric label value.
    package enum Risk: String, Sendable, CaseIterable {
        case configuration, unit, dns, clock, redundancy, quorum
        case stateDirectory = "state_dir"
    }

    /// The subject of a server's finding that there are too many elections.
    package static let leadership = "leadership"
    /// The subject of a finding that a worker's line loses packets, or keeps breaking.
    package static let line = "line"

    /// Left out if it is about the daemon as a whole.
    package var subject: String?
    package var message: String

    private enum CodingKeys: String, CodingKey { case subject, message }

    package init(subject: String?, message: String) {
        self.subject = subject
        self.message = message
    }

    package var risk: Risk? { self.subject.flatMap(Risk.init) }

    package var text: String { self.subject.map { "\($0): \(self.message)" } ?? self.message }
}
