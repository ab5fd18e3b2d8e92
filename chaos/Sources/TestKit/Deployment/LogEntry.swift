import Foundation
import Support

/// One line of a log in `log_format: json`.
package struct LogEntry: Sendable, Equatable {
    /// Milliseconds since 1970, rounded down.
    package var time: Double
    package var message: String
    package var fields: [String: String]

    /// Nil for anything else, such as a crash report or a partial line.
    package init?(line: some StringProtocol) {
        guard let object = try? JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any],
            let time = (object["time"] as? String).flatMap({ Timestamp($0) }), let message = object["message"] as? String
        else { return nil }
        self.time = Double(time.milliseconds)
        self.message = message
        self.fields = object.compactMapValues { $0 as? String }
    }

    /// Whether the server reports a new leader or a new role.
    package var isLeaderChange: Bool { self.fields["event"] == "leader-changed" }

    /// Whether the server reports that it has become the leader.
    package var isNewLeader: Bool { self.isLeaderChange && self.fields["role"] == "leader" }

    /// The peer that the entry declares dead.
    package var dead: String? { self.fields["event"] == "peer-dead" ? self.fields["peer"] : nil }

    /// The peer that the entry declares suspect.
    package var suspected: String? { self.fields["state"] == "suspect" ? self.fields["peer"] : nil }
}
