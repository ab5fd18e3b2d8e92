/// What became of an overlay's packets between workers and other Nodes: the answer of `POST /v1/try-overlay`, and to a worker's
/// request in `join`.
package struct OverlayTrial: Codable, Sendable, Equatable {
    /// A pair between which they have not passed in both directions.
    package struct Failure: Codable, Sendable, Equatable {
        package struct End: Codable, Sendable, Equatable {
            package var name: String
            package var role: NodeNetworkStatus.Role
            package var trace = TraceReport(ends: [])

            package init(_ name: String, _ role: NodeNetworkStatus.Role) {
                self.name = name
                self.role = role
            }
        }

        /// The request goes from the first to the second.
        package var first: End
        package var second: End

        package init(first: End, second: End) {
            self.first = first
            self.second = second
        }
    }

    /// Nodes that were not tried, or not with an overlay's packet.
    package struct Omission: Codable, Sendable, Equatable {
        /// The first few of `count`.
        package var names: [String]
        package var count: Int
        /// Continues "because".
        package var reason: String

        package init(names: [String], count: Int, reason: String) {
            self.names = names
            self.count = count
            self.reason = reason
        }
    }

    /// Of each list, so that the answer fits into a frame.
    package static let listLimit: Int = 8

    /// How many pairs have passed.
    package var passed: Int = 0
    package var failures: [Failure] = []
    /// Says which Nodes without a daemon have no way to the workers, and how to mend that; left out if there are none.
    package var cutOffNodes: String?
    package var omissions: [Omission] = []

    package init() {}
}
