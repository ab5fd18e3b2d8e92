import Support
import Testing

@testable import Doctor

@Suite struct BundleTests {
    private func bundled(_ lines: [String]) -> [Substring] {
        var bundle = BundleText(secrets: [Secret("open sesame")], configurations: ["/etc/tunnel.conf"])
        bundle.add("title", lines)
        return Array(bundle.text.split(separator: "\n").dropFirst(2))
    }

    @Test(arguments: [
        ("the proxy says: bad password open sesame", "the proxy says: bad password <withheld>"),
        ("via http://me:pw@proxy:3128 to wss://front/path?key=1", "via <withheld> to wss://front/<withheld>"),
        ("comment gt1_0 gtj1_A eyJh.b.c 0123456789abcdef0123456789ABCDEF", "comment <withheld> <withheld> <withheld> <withheld>"),
        (#"/etc/tunnel.conf:3: found "pw""#, "/etc/tunnel.conf:3: <withheld>; see gotunnelctl config check"),
        ("10.0.0.1:17000: open\u{1b}", "10.0.0.1:17000: open?"),
    ])
    func aLineLosesItsSecrets(line: String, expected: String) {
        #expect(self.bundled([line]) == [expected[...]])
    }

    @Test func aLongSectionIsCutAndSaysSo() {
        let lines: [Substring] = self.bundled(Array(repeating: String(repeating: "x", count: 1_023), count: 600))
        #expect(lines.count == 513 && lines.last == "and 88 more lines")
    }

    @Test func theJournalGivesOnlyListedFieldsAndNoOutputOfHooks() {
        func line(_ fields: String) -> String? {
            BundleLog.line(ofJournalEntry: #"{"__REALTIME_TIMESTAMP": "0", \#(fields)}"#).map { String($0.drop { $0 != " " }) }
        }
        let entry: String = """
            "MESSAGE": "hook failed program=/pw term=2", "PRIORITY": "3", "GOTUNNEL_LOGGER": "s", "GOTUNNEL_PROGRAM": "/pw", \
            "GOTUNNEL_TERM": "2", "_CMDLINE": [1, 2]
            """
        #expect(line(entry) == " error hook failed | program: <withheld> | term: 2")
        #expect(line(#""MESSAGE": "+ curl -u me:pw""#) == nil)
        #expect(line(#""MESSAGE": "Main process exited", "EXIT_STATUS": "11""#) == " systemd EXIT_STATUS=11")
    }
}
