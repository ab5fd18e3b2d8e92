import Support

/// One direction of a link that has been busy in the last ten minutes; a row of `/v1/paths`.
package struct PathRow: Codable, Sendable, Equatable {
    /// Each raw value is a metric label value.
    package enum Limit: String, Codable, Sendable {
        case line, loss, buffer, cpu, congestion
        case bandwidthLimit = "bandwidth_limit"
    }

    /// From this ratio on, the connections inside a link wait for its repairs.
    fileprivate static let heavyLoss: Double = 0.005

    package var from: String
    package var to: String
    package var rttSeconds: Double
    /// The share of TCP segments that were retransmitted; left out if the sender does not say.
    package var lossRatio: Double?
    package var bytesPerSecond: Int
    /// What kept it from carrying more, and the same for people. Left out if it carried all that it was given.
    package var limitedBy: Limit?
    package var reason: String?
    /// Why it may be limited although no limit was found; left out if it is limited, or healthy.
    package var doubt: String?
    package var measuredAt: Timestamp

    private enum CodingKeys: String, CodingKey {
        case from, to, rttSeconds, lossRatio, bytesPerSecond, limitedBy, reason, doubt, measuredAt
    }

    package init(from: String, to: String, rttSeconds: Double, lossRatio: Double?, bytesPerSecond: Int, measuredAt: Timestamp) {
        self.from = from
        self.to = to
        self.rttSeconds = rttSeconds
        self.lossRatio = lossRatio
        self.bytesPerSecond = bytesPerSecond
        self.measuredAt = measuredAt
    }
}

extension PathRow: Filterable {
    package var filterFields: [String?] { [self.from, self.to, self.limitedBy?.rawValue] }

    package func filterValue(for key: String) -> String? {
        switch key {
        case "from": self.from
        case "to": self.to
        case "limited": "\(self.limitedBy != nil)"
        default: nil
        }
    }
}

extension [PathRow] {
    /// Returns the rows with their `doubt`. A direction that carries only ACKs finds no limit even on a bad line.
    package func withDoubts() -> [PathRow] {
        let limitsOfLines: [PathRow.Limit?] = [.line, .loss, .congestion]
        let onBadLines = Set<[String]>(self.filter { limitsOfLines.contains($0.limitedBy) }.map { [$0.from, $0.to] })
        return self.map { row in
            guard row.limitedBy == nil else { return row }
            var judged: PathRow = row
            if row.lossRatio == nil {
                judged.doubt = "\(row.from) has not reported on it"
            } else if (row.lossRatio ?? 0) >= PathRow.heavyLoss {
                judged.doubt = "it loses packets"
            } else if onBadLines.contains([row.to, row.from]) {
                judged.doubt = "the other direction is limited"
            }
            return judged
        }
    }

    /// The limited ones first, and then by name.
    package func ordered() -> [PathRow] {
        self.sorted { ($0.limitedBy == nil ? 1 : 0, $0.from, $0.to) < ($1.limitedBy == nil ? 1 : 0, $1.from, $1.to) }
    }
}
