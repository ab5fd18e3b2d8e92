import AdminModel

/// The tables of `gotunnelctl routes`: what needs attention, the paths to and between workers, and all other destinations.
package enum RouteTables {
    /// Destinations that are reached in the same way.
    private struct Line {
        let first: RouteRow
        /// Only the first path has the name of its near end.
        var destinations: [String]
        var fullDestinations: [String]
    }

    private struct Key: Hashable {
        let owner: String
        let via: RouteRow.Via?
        let state: RouteRow.State
        let note: String?
    }

    /// Enough for a Node's name, and its address and podCIDR in both families.
    private static let destinationsPerLine: Int = 5

    /// Cuts nothing. A terminal gets one destination a line, with the reason below those that share it.
    package static func text(of rows: [RouteRow], isForTerminal: Bool) -> String {
        let reason: [Table.Column] = isForTerminal ? [] : [.init("REASON")]
        var attention = Table([.init("NEEDS ATTENTION"), .init("VIA"), .init("STATE")] + reason)
        var paths = Table([.init("PATH"), .init("VIA")] + reason)
        var others = Table([.init("DESTINATION"), .init("VIA")])
        for line in self.lines(of: rows) {
            let row: RouteRow = line.first
            let via: String = isForTerminal ? self.viaForPeople(of: row) : self.via(of: row)
            func add(_ cells: [String], reason: String?, to table: inout Table) {
                guard isForTerminal else {
                    table.add([line.destinations.joined(separator: ", ")] + cells + [reason ?? ""])
                    return
                }
                for destination in line.fullDestinations {
                    table.add([destination] + cells, note: destination == line.fullDestinations.last ? reason : nil)
                }
            }
            if row.state == .ok, row.kind == .path, row.via != .listener {
                let isRelayed: Bool = isForTerminal && row.via == .servers
                add([via], reason: isRelayed ? row.note.map { "not direct: \($0)" } : row.note, to: &paths)
            } else if row.state == .ok, row.reason == nil {
                add([via], reason: nil, to: &others)
            } else {
                add([via, row.state.rawValue], reason: row.reason, to: &attention)
            }
        }
        return [attention, paths, others].filter { !$0.isEmpty }.map { $0.render() }.joined(separator: "\n")
    }

    /// The API says `direct` both for a link between two workers and for what a server dials without a tunnel.
    private static func via(of row: RouteRow) -> String {
        switch row.via {
        case .direct?: row.kind == .path ? "direct link" : "no tunnel"
        case .listener?: "this worker's listener"
        default: row.via?.description ?? ""
        }
    }

    /// In a list of healthy routes, `no tunnel` and `servers` with a failed dial would read as faults.
    private static func viaForPeople(of row: RouteRow) -> String {
        switch row.via {
        case .direct? where row.kind != .path: "this controller's network"
        case .servers? where row.kind == .path: "relayed by a controller"
        default: self.via(of: row)
        }
    }

    private static func lines(of rows: [RouteRow]) -> [Line] {
        var lines: [Line] = []
        var latest: [Key: Int] = [:]
        var node: String = ""
        for row in rows {
            // A Node's addresses and podCIDRs follow its name.
            if row.kind == .node { node = row.destination }
            var owner: String = ""
            var destination: String = row.destination
            if row.kind == .path {
                let ends: [Substring] = row.destination.split(separator: " > ", maxSplits: 1)
                owner = "path \(ends.dropLast().joined())"
                destination = String(ends.last ?? "")
            } else if [.node, .address, .pods].contains(row.kind), row.via == nil || row.via == .direct {
                owner = "node \(node)"
            }
            let key = Key(owner: owner, via: row.via, state: row.state, note: row.note)
            if let index = latest[key], lines[index].destinations.contains(destination) { continue }
            if let index = latest[key], lines[index].destinations.count < self.destinationsPerLine {
                lines[index].destinations.append(destination)
                lines[index].fullDestinations.append(row.destination)
            } else {
                latest[key] = lines.count
                lines.append(Line(first: row, destinations: [row.destination], fullDestinations: [row.destination]))
            }
        }
        return lines
    }
}
