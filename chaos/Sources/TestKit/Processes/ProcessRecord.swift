/// One process from its start to its exit. Times are `monotonicSeconds()`.
package struct ProcessRecord: Codable, Sendable, Equatable {
    package var name: String
    package var pid: Int32
    package var started: Double
    package var ended: Double?
    /// The signal or exit status, such as `SIGKILL` or `exit 0`; nil while it runs.
    package var end: String?
    /// Whether the test caused the exit.
    package var wasExpected: Bool

    package init(name: String, pid: Int32, started: Double, ended: Double? = nil, end: String? = nil, wasExpected: Bool = false) {
        self.name = name
        self.pid = pid
        self.started = started
        self.ended = ended
        self.end = end
        self.wasExpected = wasExpected
    }
}
