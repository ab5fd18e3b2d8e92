import Support

/// A recent log entry; a row of `/v1/events`.
package struct EventRow: Codable, Sendable, Equatable {
    /// Counts up from 1 in each process.
    package var id: Int
    package var time: Timestamp
    /// `info`, `notice`, `warning`, `error` or `critical`.
    package var level: String
    package var message: String
    package var fields: [String: String]

    private enum CodingKeys: String, CodingKey {
        case id, time, level, message, fields
    }

    package init(id: Int, time: Timestamp, level: String, message: String, fields: [String: String]) {
        self.id = id
        self.time = time
        self.level = level
        self.message = message
        self.fields = fields
    }
}
