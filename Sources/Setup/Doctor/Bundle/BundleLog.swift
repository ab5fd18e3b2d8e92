import AdminModel
import FoundationEssentials
import Settings
import Support

/// Turns log entries into the lines of a bug report. Pure.
enum BundleLog {
    /// The fields whose values may go in. Among those that may not are `program`, of a hook, and `note`, which quotes the file.
    private static let fields: Set<Substring> = Set(
        """
        addr address addresses carrier cause change client clients code count descriptors destination detail dropped end ending
        endpoint engine error event exposure generation held_bytes holder hook instance kept leader limit listen login_uid lost
        majority max_segment mend name names offload overlay_offload parts pause_seconds peer peers pid place pod_cidrs port
        problem reason reported_uid request reset resource retry_seconds revision role server servers service socket source state
        step streams suppressed target term to uid uses version watchdog_seconds worker
        """.split(whereSeparator: \.isWhitespace))
    /// With these, systemd says how a process has ended.
    private static let exitFields: [String] = ["EXIT_CODE", "EXIT_STATUS", "UNIT_RESULT"]
    private static let fieldPrefix: String = "GOTUNNEL_"
    /// The index is the journal's priority.
    private static let levels: [String] = ["critical", "critical", "critical", "error", "warning", "notice", "info", "debug"]

    /// A field of the journal, which is a list if it is repeated or not text.
    private struct JournalValue: Decodable {
        let text: String?

        init(from decoder: any Decoder) throws { self.text = try? decoder.singleValueContainer().decode(String.self) }
    }

    static func line(of event: EventRow) -> String {
        Self.line(event.time, event.level, event.message, event.fields)
    }

    /// Nil for what neither the daemon's logger nor systemd has written, such as the output of a hook.
    /// - Parameter json: a line of `journalctl --output json`.
    static func line(ofJournalEntry json: String) -> String? {
        guard let values = try? JSONDecoder().decode([String: JournalValue].self, from: Data(json.utf8)) else { return nil }
        let entry: [String: String] = values.compactMapValues(\.text)
        guard let microseconds = entry["__REALTIME_TIMESTAMP"].flatMap({ Int64($0) }) else { return nil }
        let time = Timestamp(milliseconds: microseconds / 1_000)
        guard entry["\(Self.fieldPrefix)LOGGER"] != nil, let message = entry["MESSAGE"] else {
            let exit: [String] = Self.exitFields.compactMap { key in entry[key].map { "\(key)=\($0)" } }
            return exit.isEmpty ? nil : "\(time) systemd \(exit.joined(separator: " "))"
        }
        var fields: [String: String] = [:]
        for (key, value) in entry where key.hasPrefix(Self.fieldPrefix) {
            fields[key.dropFirst(Self.fieldPrefix.count).lowercased()] = value
        }
        fields["logger"] = nil
        let level: String? = entry["PRIORITY"].flatMap { Int($0) }.flatMap {
            Self.levels.indices.contains($0) ? Self.levels[$0] : nil
        }
        // The journal's message repeats the fields after the text.
        let words = message.split(separator: " ").prefix { !$0.contains("=") }
        return Self.line(time, level ?? "info", words.joined(separator: " "), fields)
    }

    private static func line(_ time: Timestamp, _ level: String, _ message: String, _ fields: [String: String]) -> String {
        let pairs: [String] = fields.sorted { $0.key < $1.key }.map { key, value in
            "\(key): \(Self.fields.contains(key[...]) ? value : ConfigOutline.withheld)"
        }
        return (["\(time) \(level) \(message)"] + pairs).joined(separator: " | ")
    }
}
