/// What the transport did to a pattern, inferred from where in the pattern the bytes after the first wrong one belong.
enum PatternDamage: Equatable, Sendable {
    /// This many bytes are missing; nil if the number is unknown.
    case lost(UInt64?)
    /// This many bytes arrived twice.
    case duplicated(UInt64)
    case reordered
    /// Bytes were altered in place.
    case changed
    /// What follows belongs nowhere nearby: it is another stream's, or too short to place.
    case unknown

    /// How many bytes after the first wrong one are examined.
    static let window = 262_144
    /// How many words on either side of the offset are searched.
    private static let reach: UInt64 = 65_536

    /// The value in the results of `traffic streams` and in the backend's `/stats`.
    var name: String {
        switch self {
        case .lost: "lost"
        case .duplicated: "doubled"
        case .reordered: "reordered"
        case .changed: "changed"
        case .unknown: "unknown"
        }
    }

    var harm: Observation.Harm {
        switch self {
        case .lost: .lost
        case .duplicated: .repeated
        case .reordered: .reordered
        case .changed, .unknown: .corrupt
        }
    }

    /// - Parameter bytes: what arrived from `offset` on.
    static func diagnose(_ bytes: [UInt8], at offset: UInt64, of pattern: Pattern) -> PatternDamage {
        let runs = self.runs(in: bytes, near: offset, of: pattern)
        guard let first = runs.first else { return .unknown }
        // What was skipped arrived later.
        if runs.contains(where: { $0.belongsAt < first.belongsAt && $0.belongsAt >= offset }) { return .reordered }
        if first.belongsAt == first.arrivedAt { return .changed }
        return first.belongsAt > first.arrivedAt
            ? .lost(first.belongsAt - first.arrivedAt) : .duplicated(first.arrivedAt - first.belongsAt)
    }

    /// The runs of consecutive words of the pattern, in order of arrival, with their offsets.
    private static func runs(
        in bytes: [UInt8], near offset: UInt64, of pattern: Pattern
    ) -> [(arrivedAt: UInt64, belongsAt: UInt64)] {
        let middle = offset / 8
        var offsets: [UInt64: UInt64] = [:]
        for index in (middle - min(middle, self.reach))...(middle + self.reach) { offsets[pattern.word(index)] = index * 8 }
        func place(_ position: Int) -> UInt64? {
            guard position + Pattern.wordSize <= bytes.count else { return nil }
            return offsets[bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: position, as: UInt64.self).bigEndian }]
        }
        var runs: [(arrivedAt: UInt64, belongsAt: UInt64)] = []
        var position = 0
        while position < bytes.count {
            guard var next = place(position) else {
                position += 1
                continue
            }
            runs.append((offset + UInt64(position), next))
            while place(position) == next {
                position += Pattern.wordSize
                next += 8
            }
        }
        return runs
    }
}
