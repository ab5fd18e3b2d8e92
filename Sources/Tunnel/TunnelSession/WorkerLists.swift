import TunnelWire

/// Sends PATHS and INTRODUCTIONS as changes to the previous one, and makes them whole again on arrival. Sans-IO.
///
/// The first on each link is whole, because the other end may be a new process that knows no previous one.
package struct WorkerLists: Sendable {
    private var sentPaths: PathReport?
    private var sentIntroductions: Introductions?
    private var receivedPaths: PathReport?
    private var receivedIntroductions: Introductions?

    package init() {}

    package mutating func linkAttached() {
        self.sentPaths = nil
        self.sentIntroductions = nil
    }

    /// Returns what to send for the message.
    package mutating func shorten(_ message: ControlMessage) -> ControlMessage {
        let changes: ControlMessage? =
            switch message {
            case .paths(let list): Self.changes(to: list, from: &self.sentPaths).map(ControlMessage.pathChanges)
            case .introductions(let list):
                Self.changes(to: list, from: &self.sentIntroductions).map(ControlMessage.introductionChanges)
            default: nil
            }
        return changes ?? message
    }

    /// Nil for changes to a list that the previous process has received. The whole list follows those.
    package mutating func expand(_ message: ControlMessage) -> ControlMessage? {
        switch message {
        case .paths(let list): self.receivedPaths = list
        case .introductions(let list): self.receivedIntroductions = list
        case .pathChanges(let changes):
            self.receivedPaths = self.receivedPaths.map(changes.applied)
            return self.receivedPaths.map(ControlMessage.paths)
        case .introductionChanges(let changes):
            self.receivedIntroductions = self.receivedIntroductions.map(changes.applied)
            return self.receivedIntroductions.map(ControlMessage.introductions)
        default: break
        }
        return message
    }

    private static func changes<List: WorkerList>(to list: List, from previous: inout List?) -> ListChanges<List>? {
        defer { previous = list }
        return previous.map { ListChanges(from: $0, to: list) }
    }
}
