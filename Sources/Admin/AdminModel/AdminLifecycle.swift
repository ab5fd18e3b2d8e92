/// Admin actions on the process itself.
package protocol AdminLifecycle: Sendable {
    /// Starts a live upgrade and returns just before the handoff. Throws, with nothing changed, if the new program would not
    /// start.
    func upgrade() async throws -> ActionResult
    /// Starts a shutdown and returns at once. Streams are drained, unless `request` offers a file descriptor store.
    func stop(_ request: StopRequest) async throws -> ActionResult
    #if FAULTS
    /// Injects a fault, for tests: `POST /v1/faults/NAME`.
    func injectFault(_ fault: String) async throws -> ActionResult
    #endif
}

/// The body of `POST /v1/stop`.
package struct StopRequest: Codable, Sendable, Equatable {
    /// How many connections to put into the service manager's file descriptor store; nil for none.
    package var store: Int?
    /// The store's total capacity; nil means `store` plus ``spare``.
    package var capacity: Int?

    private enum CodingKeys: String, CodingKey {
        case store
        case capacity = "places"
    }

    /// Slots reserved for listeners and the handoff file.
    package static let spare = 64
    /// Clamps untrusted numbers; no process has more descriptors.
    private static let maximum = 1 << 30

    package init(store: Int? = nil, capacity: Int? = nil) {
        self.store = store
        self.capacity = capacity
    }

    /// How many connections fit beside `others` other descriptors; nil if there is no store.
    package func room(besides others: Int) -> Int? {
        guard let store = self.store.map({ min(max(0, $0), Self.maximum) }) else { return nil }
        return max(0, min(store, min(max(0, self.capacity ?? store + Self.spare), Self.maximum) - others))
    }
}
