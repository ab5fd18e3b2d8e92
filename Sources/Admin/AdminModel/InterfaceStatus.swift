/// The role that the node network gives an interface of this machine.
package struct InterfaceStatus: Codable, Sendable, Equatable {
    package var name: String
    /// `pods`, `containers`, `lan` or `outside`.
    package var role: String
    package var reason: String

    package init(name: String, role: String, reason: String) {
        self.name = name
        self.role = role
        self.reason = reason
    }
}
