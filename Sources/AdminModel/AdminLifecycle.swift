/// What can be done to the process itself, besides what its daemon does.
package protocol AdminLifecycle: Sendable {
    /// Puts a new program, or the same again, in this process's place without a connection lost. Returns when that is about to
    /// happen; throws, with nothing changed, when the new program would not start.
    func upgrade() async throws -> ActionResult
    /// Ends the process. Returns at once.
    ///
    /// - Parameter store: how many connections the service manager would keep for the next process; nil: the streams are drained.
    func stop(_ request: StopRequest) async throws -> ActionResult
    #if FAULTS
    /// Breaks something on purpose, for tests: `POST /v1/faults/NAME`.
    func suffer(_ fault: String) async throws -> ActionResult
    #endif
}

/// The body of `POST /v1/stop`.
package struct StopRequest: Codable, Sendable, Equatable {
    /// How many connections the service manager would keep; nil: none.
    package var store: Int?
    /// How many descriptors of any kind; nil: ``spare`` more than connections.
    package var places: Int?

    private enum CodingKeys: String, CodingKey {
        case store, places
    }

    /// What is left at least for listeners, and for the file that says whose everything is.
    package static let spare = 64
    /// No process has more descriptors, whatever a request says.
    private static let most = 1 << 30

    package init(store: Int? = nil, places: Int? = nil) {
        self.store = store
        self.places = places
    }

    /// How many connections there is room for beside so many other descriptors; nil: none are kept.
    package func room(besides others: Int) -> Int? {
        guard let store = self.store.map({ min(max(0, $0), Self.most) }) else { return nil }
        return max(0, min(store, min(max(0, self.places ?? store + Self.spare), Self.most) - others))
    }
}
