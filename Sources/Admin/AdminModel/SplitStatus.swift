/// `split` in a server's status: a restore has set running controllers of one cluster apart.
package struct SplitStatus: Codable, Sendable, Equatable {
    /// A controller on the other side.
    package struct Controller: Codable, Sendable, Equatable, CustomStringConvertible {
        package enum State: String, Codable, Sendable {
            /// The controller's side of the split has a leader.
            case led
            case leaderless
            /// The controller was restored, and is the only voter on its side.
            case restored
            /// The controller has another cluster secret.
            case unknown
        }

        package var name: String
        package var host: String?
        package var state: State

        package init(name: String, host: String?, state: State) {
            self.name = name
            self.host = host
            self.state = state
        }

        package var description: String { self.host.map { "\(self.name) at \($0)" } ?? self.name }
    }

    package var others: [Controller]
    /// Whether this server has stopped taking changes.
    package var suspended: Bool
    package var message: String
    package var remedy: String

    package init(others: [Controller], suspended: Bool, message: String, remedy: String) {
        self.others = others
        self.suspended = suspended
        self.message = message
        self.remedy = remedy
    }
}
