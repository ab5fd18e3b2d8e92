/// Selects rows of a list: the query parameters `filter`, `offset` and `limit`.
package struct ListQuery: Sendable, Equatable {
    /// In bytes. No field is longer than a DNS name.
    package static let longestFilter = 253
    /// The response header with the number of rows that match the filter.
    package static let totalHeader = "X-Total-Count"

    /// Text that a field of a row must contain, ignoring ASCII case. Commas separate alternatives. Empty matches every row.
    /// An alternative such as `client=w1` must equal that keyed field instead, if the row has it.
    package let filter: String
    package let offset: Int
    package let limit: Int?
    /// Only for `/v1/workers`: skips the names up to this one. Unlike `offset`, it misses no row when an earlier one is removed.
    package var after: String?
    private let alternatives: [(text: [UInt8], key: String, value: String)]

    package init(filter: String = "", offset: Int = 0, limit: Int? = nil) {
        self.filter = filter
        self.offset = max(0, offset)
        self.limit = limit.map { max(0, $0) }
        self.alternatives = filter.utf8.split(separator: UInt8(ascii: ",")).map { alternative in
            let text = alternative.map(Self.lowercased)
            guard let sign = text.firstIndex(of: UInt8(ascii: "=")) else { return (text, "", "") }
            return (text, String(decoding: text[..<sign], as: UTF8.self), String(decoding: text[(sign + 1)...], as: UTF8.self))
        }
    }

    package static func == (left: ListQuery, right: ListQuery) -> Bool {
        left.filter == right.filter && left.offset == right.offset && left.limit == right.limit && left.after == right.after
    }

    /// - Parameter parameter: returns the decoded value of a query parameter.
    package init(parameter: (_ name: String) -> String?) throws(AdminError) {
        func count(_ name: String) throws(AdminError) -> Int? {
            guard let text = parameter(name) else { return nil }
            guard let value = Int(text), value >= 0 else { throw AdminError(400, "\(name) must be a whole number, 0 or more") }
            return value
        }
        let filter = parameter("filter") ?? ""
        guard filter.utf8.count <= Self.longestFilter else {
            throw AdminError(400, "filter is longer than \(Self.longestFilter) bytes")
        }
        self.init(filter: filter, offset: try count("offset") ?? 0, limit: try count("limit"))
        self.after = parameter("after")
    }

    /// - Parameter fields: evaluated only if there is a filter.
    package func matches(_ fields: @autoclosure () -> [String?], keyed: (_ key: String) -> String? = { _ in nil }) -> Bool {
        alternatives.isEmpty
            || alternatives.contains { text, key, value in
                keyed(key).map { $0 == value } ?? fields().contains { Self.text($0 ?? "", contains: text) }
            }
    }

    package func matches(_ row: some Filterable) -> Bool { matches(row.filterFields, keyed: row.filterValue) }

    /// Applies `offset` and `limit` to rows that are filtered already.
    package func slice<Row>(_ rows: [Row]) -> Page<Row> {
        Page(rows: Array(rows.dropFirst(offset).prefix(limit ?? .max)), total: rows.count)
    }

    package func page<Row: Filterable>(of rows: [Row]) -> Page<Row> { slice(rows.filter { matches($0) }) }

    /// Compares bytes, because Unicode-aware search is too slow for the fields of 10 000 rows on every keystroke.
    private static func text(_ text: String, contains needle: [UInt8]) -> Bool {
        var text = text
        return text.withUTF8 { bytes in
            bytes.count >= needle.count
                && (0...bytes.count - needle.count).contains { start in
                    needle.indices.allSatisfy { Self.lowercased(bytes[start + $0]) == needle[$0] }
                }
        }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
    }
}

/// The rows that a ``ListQuery`` selects.
package struct Page<Row: Sendable>: Sendable {
    package var rows: [Row]
    /// How many rows match the filter, on all pages.
    package var total: Int

    package init(rows: [Row], total: Int) {
        self.rows = rows
        self.total = total
    }
}

/// A row that a ``ListQuery`` can filter.
package protocol Filterable: Sendable {
    var filterFields: [String?] { get }
    /// What `KEY=VALUE` is compared with; nil if the row has no such key.
    func filterValue(for key: String) -> String?
}

extension Filterable {
    package func filterValue(for key: String) -> String? { nil }
}
