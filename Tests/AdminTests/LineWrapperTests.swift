import AdminModel
import Testing

@Suite struct LineWrapperTests {
    private func wrapped(_ text: String) -> String { LineWrapper(width: 40).wrap(text) }

    @Test(arguments: [
        ("one two three four five six seven eight nine\n", "one two three four five six seven eight\nnine\n"),
        ("  FAULT  dns  one two three four five six seven", "  FAULT  dns  one two three four five\n              six seven"),
        ("  - one two three four five six seven eight", "  - one two three four five six seven\n    eight"),
        ("  one 1   two 2   three 3   four 4   seventeen 17", "  one 1   two 2   three 3   four 4\n  seventeen 17"),
    ])
    func aLineContinuesUnderItsText(text: String, expected: String) {
        #expect(self.wrapped(text) == expected)
    }

    @Test(arguments: [
        ("it has lost its vote; run ", "gotunnelctl cluster add controller-1", " there"),
        ("  FAULT  nodes  it is blocked; run ", "\"ufw allow in on gotunnel0 to any port 22\",", " and save that"),
        ("To limit it, use ", #"kubectl patch x -p '{"spec": {"a": "the one, or the other"}}'"#, ""),
        ("", "gotunnelctl join gtj1_\(String(repeating: "A", count: 99)) --advertise ADDRESS", ""),
        ("Start the agent:\n\n", "  k3s agent --server https://203.0.113.11:6443 --token TOKEN", "\n"),
    ])
    func aCommandStaysOnOneLine(before: String, command: String, after: String) {
        let lines: [Substring] = self.wrapped(before + command + after).split(separator: "\n")
        #expect(lines.contains { $0.contains(command) })
        #expect(lines.allSatisfy { $0.count <= 40 || $0 == command })
    }

    @Test(arguments: 1...50) func noWordIsLostAtAnyWidth(width: Int) {
        let text = "  FAULT    nodes   w1: it's \"down\";   run  sudo gotunnelctl doctor, then run\n\n    \n   - \nrun the rest "
        let words: [Substring] = LineWrapper(width: width).wrap(text).split(whereSeparator: \.isWhitespace)
        #expect(words == text.split(whereSeparator: \.isWhitespace))
    }

    @Test(arguments: ["Usage:", "USAGE:"]) func aUsageLineBreaksBetweenOptions(label: String) {
        #expect(
            self.wrapped("\(label) gotunnelctl invite [<name>] [--ttl <duration>] [--replace] --socket <path>") == """
                \(label) gotunnelctl invite [<name>]
                       [--ttl <duration>] [--replace]
                       --socket <path>
                """)
    }
}
