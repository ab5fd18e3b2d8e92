/// The result of an action: messages for the operator, such as what a reload changed and what needs a restart.
package struct ActionResult: Codable, Sendable, Equatable {
    package var ok = true
    package var messages: [String]

    package init(_ messages: String...) {
        self.messages = messages
    }

    package init(messages: [String]) {
        self.messages = messages
    }
}
