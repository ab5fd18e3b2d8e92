import Logging

extension Logger.Metadata {
    /// Tags a log entry with an event that operators may alert on; see ``JournalEvent``.
    package static func event(_ event: JournalEvent) -> Self { [JournalLogHandler.eventKey: "\(event.rawValue)"] }

    package func with(_ key: String, _ value: String) -> Self { self.merging([key: "\(value)"]) { $1 } }
}
