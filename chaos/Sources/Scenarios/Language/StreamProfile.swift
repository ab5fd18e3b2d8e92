import Settings
import Workloads

/// `streams:` of a scenario: long-lived streams of the first client. Unlike watches and execs they never reconnect, so the way in
/// which each one ended can be checked.
package struct StreamProfile: Sendable, Equatable {
    enum Route: String, Sendable, CaseIterable {
        /// All through the client's forward: half of them, then the client is moved to another server, then the rest.
        case twoServers = "two_servers"
        /// Half through the forward, half through the mapped ports of all servers.
        case forwardAndMapped = "forward_and_mapped"
    }

    enum Finish: Sendable, Equatable {
        case never
        /// When the run ends, so that the last bytes are verified too.
        case atEnd
        /// After they opened, spread evenly over the range.
        case after(ClosedRange<Duration>)
    }

    var count = 100
    /// Additional streams that always have data to send.
    var bulk = 0
    var route = Route.twoServers
    var writeBytes = 4_096
    var writeInterval = Duration.milliseconds(125)
    var finish = Finish.never

    init(_ section: Section) {
        self.count = section.value("count", .number(2...StreamsPlan.streamLimit, example: "100")) ?? self.count
        self.bulk = section.value("bulk", .number(0...100, example: "2")) ?? self.bulk
        self.route = section.value("via", .word(Route.self, example: "two_servers")) ?? self.route
        self.writeBytes = section.value("write_bytes", .number(8...65_536, example: "4096")) ?? self.writeBytes
        self.writeInterval =
            section.value("write_interval", .duration(.milliseconds(1)...(.seconds(3_600)), example: "125ms"))
            ?? self.writeInterval
        if section.value("finish_at_end", .boolean) == true { self.finish = .atEnd }
        if let range = section.value("finish_after", .times) { self.finish = .after(range) }
        section.finish()
    }
}

/// `affected_streams:` of a scenario: what happens to the streams on a server that a fault hits.
package struct StreamFate: Sendable, Hashable {
    enum Kind: String, Sendable, CaseIterable {
        case survive
        case resetWithin = "reset within"
        /// Also allows a plain FIN, which is what a backend that dies may send.
        case endWithin = "end within"
        case surviveOrResetWithin = "survive or reset within"
        case finishOrResetAfter = "finish or reset after"
    }

    var kind: Kind
    /// Counted from the start of the fault.
    var time = Duration.zero

    var text: String { self.kind == .survive ? self.kind.rawValue : "\(self.kind.rawValue) \(DurationText.format(self.time))" }
}

extension Rule where Value == StreamFate {
    static let streamFate = Rule(
        "survive, or a duration after one of: reset within, end within, survive or reset within, finish or reset after",
        example: "reset within 1s"
    ) { text in
        if text == StreamFate.Kind.survive.rawValue { return StreamFate(kind: .survive) }
        guard let space = text.lastIndex(of: " "), let kind = StreamFate.Kind(rawValue: String(text[..<space])), kind != .survive
        else { return nil }
        return DurationText.parse(String(text[space...].dropFirst())).map { StreamFate(kind: kind, time: $0) }
    }
}
