/// One process that is linked under a worker's name. A list of them answers `listSessions`.
package struct WorkerSession: Codable, Equatable, Sendable {
    /// 32 hex digits.
    package var instance: String
    /// Where its link comes from.
    package var address: String

    package init(instance: String, address: String) {
        self.instance = instance
        self.address = address
    }
}
