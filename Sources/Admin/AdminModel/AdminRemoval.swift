/// Body of `POST /v1/remove`.
package struct RemovalRequest: Codable, Sendable {
    package enum Role: String, Codable, Sendable, CaseIterable {
        case controller, worker
    }

    package var name: String
    /// Needed only if a controller and a worker have that name.
    package var role: Role?
    /// Only say what would be done.
    package var dryRun: Bool?

    package init(name: String, role: Role?, dryRun: Bool) {
        self.name = name
        self.role = role
        self.dryRun = dryRun
    }
}

package struct RemovalResult: Codable, Sendable, Equatable {
    package var name: String
    package var role: RemovalRequest.Role
    /// False if the machine had been removed before.
    package var changed: Bool = true
    /// What the removal does.
    package var effects: [String] = []
    /// What is left for the operator to do.
    package var remaining: [String] = []
    /// Where the other controllers have dialled a controller, without any address that another one has taken.
    package var addresses: [String] = []

    package init(name: String, role: RemovalRequest.Role) {
        self.name = name
        self.role = role
    }
}
