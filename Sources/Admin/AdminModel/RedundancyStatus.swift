/// Whether a worker would outlast the loss of any one controller; a part of its status.
package struct RedundancyStatus: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable {
        /// The worker reaches two or more controllers without another's help.
        case redundant
        /// The worker has lacked a second controller for so short a time that it may still be dialling.
        case pending
        /// The worker would be cut off with one controller.
        case dependent
        /// The cluster settings say `redundancy: {workers: false}`.
        case waived
        /// The worker has no link, its cluster has one controller, or it has `client.links: 1`.
        case unchecked
    }

    package var state: State
    /// The controllers to which it has a link that no other one forwards, sorted.
    package var controllers: [String]
    /// On which controller it depends, and what to do; left out unless the state is `pending` or `dependent`.
    package var reason: String?
    /// Beside a reason: true if the address in use may well move to another controller, because all of them announce it or none
    /// does; left out otherwise.
    package var sharedAddress: Bool?

    private enum CodingKeys: String, CodingKey { case state, controllers, reason, sharedAddress }

    package init(_ state: State, controllers: [String], reason: String? = nil) {
        self.state = state
        self.controllers = controllers
        self.reason = reason
    }
}
