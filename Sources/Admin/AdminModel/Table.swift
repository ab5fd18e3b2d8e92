import Support

/// A table of plain text with aligned columns, as the commands print it.
package struct Table: Sendable {
    package enum Alignment: Sendable {
        case left, right
        /// For texts of very different lengths: no cell is padded, so a long one does not widen the other rows.
        case ragged
    }

    package struct Column: Sendable {
        package var title: String
        package var alignment: Alignment
        /// Whether its cells move below their rows if the table does not fit. Only the last column can.
        fileprivate var movesBelow: Bool = false

        package init(_ title: String, _ alignment: Alignment = .left) {
            self.title = title
            self.alignment = alignment
        }

        /// A reason ends with its remedy, so it is never truncated.
        package static var reason: Column {
            var column = Column("REASON")
            column.movesBelow = true
            return column
        }
    }

    /// The minimum width of a truncated column, so that it stays readable.
    private static let minimumWidth = 6
    private static let gap = "  "
    private static let emptyCell = "-"
    /// A finding fits with its remedy.
    private static let longestText: Int = 1_000

    private let columns: [Column]
    private var rows: [[String]] = []
    /// The keys are the indices of rows.
    private var notes: [Int: String] = [:]

    package init(_ columns: [Column]) {
        self.columns = columns
    }

    /// Adds a row. Cells are made printable; missing ones are empty, surplus ones dropped, and an empty one is shown as `-`.
    ///
    /// - Parameter note: stands on a line of its own below the row, and is never truncated.
    package mutating func add(_ cells: [String], note: String? = nil) {
        notes[rows.count] = note.map { PrintableText.clean($0, limit: Self.longestText) }
        let cells = cells.prefix(columns.count) + Array(repeating: "", count: max(0, columns.count - cells.count))
        rows.append(cells.map { $0.isEmpty ? Self.emptyCell : PrintableText.clean($0, limit: Self.longestText) })
    }

    package var isEmpty: Bool { rows.isEmpty }

    /// The width that it needs to show every cell in full.
    package var width: Int { fit(nil).reduce(0, +) + Self.gap.count * max(0, columns.count - 1) }

    /// The table's lines, each with a line feed and without trailing spaces.
    ///
    /// - Parameter width: the terminal's width. The widest columns are truncated with `…` to fit; `nil` truncates nothing.
    package func render(width: Int? = nil) -> String {
        if let width, self.width > width, let last = columns.last, last.movesBelow {
            return withLastColumnBelow().render(width: width)
        }
        let widths = fit(width)
        let body: [String] = rows.indices.map { line(rows[$0], widths) + (notes[$0].map { "  \($0)\n" } ?? "") }
        return line(columns.map(\.title), widths) + body.joined()
    }

    private func withLastColumnBelow() -> Table {
        var table = Table(Array(columns.dropLast()))
        var previous: String?
        for row in rows {
            let reason: String? = row.last == Self.emptyCell ? nil : row.last
            table.add(row, note: reason != nil && reason == previous ? "for the same reason" : reason)
            previous = reason
        }
        return table
    }

    private func fit(_ limit: Int?) -> [Int] {
        var widths = columns.indices.map { index in
            rows.reduce(columns[index].title.count) { max($0, $1[index].count) }
        }
        guard let limit else { return widths }
        var total: Int = width
        while total > limit, let widest = widths.indices.max(by: { widths[$0] < widths[$1] }), widths[widest] > Self.minimumWidth
        {
            widths[widest] -= 1
            total -= 1
        }
        return widths
    }

    private func line(_ cells: [String], _ widths: [Int]) -> String {
        let padded = columns.indices.map { index -> String in
            let cell = cut(cells[index], to: widths[index])
            let blanks = String(repeating: " ", count: widths[index] - cell.count)
            switch columns[index].alignment {
            case .left: return cell + blanks
            case .right: return blanks + cell
            case .ragged: return cell
            }
        }
        var line = padded.joined(separator: Self.gap)
        while line.last == " " { line.removeLast() }
        return line + "\n"
    }

    private func cut(_ cell: String, to width: Int) -> String {
        cell.count <= width ? cell : cell.prefix(max(0, width - 1)) + "…"
    }
}
