/// What a joining worker asks of the servers, with its own token.
package struct WorkerRequests: Sendable {
    /// Whether the cluster has a Node of the worker's name.
    let hasNode: @Sendable () async -> Bool
    /// Tells them that its trial has passed.
    let passTrial: @Sendable () async throws -> Void

    package init(hasNode: @escaping @Sendable () async -> Bool, passTrial: @escaping @Sendable () async throws -> Void) {
        self.hasNode = hasNode
        self.passTrial = passTrial
    }
}
