import AdminModel
import Testing

@testable import Doctor

@Suite struct ReportTextTests {
    private static func closed(_ subject: String) -> Finding {
        Finding(.port, .fault, about: subject, "closed", remedy: "open it")
    }

    @Test func faultsComeLastAndEachOnce() {
        let checks: [Finding] = [
            Self.closed("a:1"), Finding(.configuration, .warning, "odd\n\u{1b}"), Self.closed("b:1"),
            Finding(.mtu, .ok, about: "c:1", "fine"), Finding(.mtu, .ok, about: "d:1", "fine"),
        ]
        let expected: String = """
            client w1 (c.yaml)
              ok       mtu            c:1: fine
              ok       mtu            d:1: fine

            client w1 (c.yaml)
              warning  configuration  odd??
              FAULT    port           a:1, b:1: closed; open it

            1 fault, 1 warning, 0 skipped

            """
        #expect(DoctorReport([.init(config: "c.yaml", role: "client", name: "w1", checks: checks)]).text == expected)
    }

    @Test func amongSeveralDaemonsAFaultHasTheirHeadings() {
        let report = DoctorReport([
            .init(config: "one", checks: [Self.closed("a:1")]),
            .init(config: "two", checks: [Self.closed("a:1"), Finding(.dns, .ok, "fine"), Finding(.clock, .fault, "late")]),
        ])
        let expected: String = """
            two
              ok       dns            fine

            one, two
              FAULT    port           a:1: closed; open it

            two
              FAULT    clock          late

            2 faults, 0 warnings, 0 skipped

            """
        #expect(report.text == expected)
    }

    @Test func aDecodedFindingIsPrintableAndShort() throws {
        let json: String = #"{"check": "port", "status": "fault", "message": "\u001b\#(String(repeating: "x", count: 2_000))"}"#
        let finding: Finding = try AdminJSON.decode(from: Array(json.utf8))
        #expect(finding.message.hasPrefix("?x") && finding.message.count == 1_000)
    }

    @Test func theBriefFormOnlyNamesWhatHasPassed() {
        let checks: [Finding] = [
            Finding(.mtu, .ok, about: "c:1", "fine"), Finding(.port, .ok, about: "c:1", "open"), Finding(.dns, .ok, "fine"),
            Self.closed("a:1"), Finding(.workloads, .skipped, "no pod"),
        ]
        let expected: String = """
            client w1 (c.yaml)
              ok       dns, mtu; in part: port; --verbose shows each
              skipped  workloads      no pod
              FAULT    port           a:1: closed; open it

            1 fault, 0 warnings, 1 skipped; not checked: workloads

            """
        #expect(
            DoctorReport([.init(config: "c.yaml", role: "client", name: "w1", checks: checks)]).briefText(width: 80) == expected)
    }

    @Test func theBriefFormKeepsASingleRowThatHasPassed() {
        let report = DoctorReport([.init(config: "one", checks: [Finding(.workers, .ok, "it reported nothing wrong")])])
        #expect(report.briefText(width: 80) == report.text)
    }

    @Test(arguments: [1, 2, 30]) func aHealthyReportFitsAScreenAndSaysWhatWasNotChecked(workers: Int) {
        let passed: [Finding] = Finding.Check.allCases.map { Finding($0, .ok, "fine") }
        let asked: [DoctorReport.Section] = (1...workers).map { number in
            let skipped = [Finding(.workloads, .skipped, "no pod"), Finding(.clock, .skipped, "worker \(number) is too old")]
            return .init(config: "asked from here", role: "client", name: "w\(number)", checks: passed + skipped)
        }
        let report = DoctorReport(
            [.init(config: "/etc/gotunnel/server.yaml", role: "server", name: "c1", checks: passed)] + asked)
        let text: String = LineWrapper(width: 80).wrap(report.briefText(width: 80))
        let lines: [Substring] = text.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count <= 23 && lines.allSatisfy { $0.count <= 80 }, "\(text)")
        #expect(text.hasSuffix("0 faults, 0 warnings, \(2 * workers) skipped; not checked: clock, workloads\n"))
        #expect(text.contains("more, which --verbose shows") == (workers == 30))
        #expect(text.contains("workloads      w1, w2") == (workers > 1))
    }

    @Test func theBriefFormKeepsEveryProblemWithItsMachine() {
        let report = DoctorReport(
            (1...30).map { .init(config: "asked", name: "w\($0)", checks: [Finding(.dns, .ok, "fine"), Self.closed("a:\($0)")]) })
        let text: String = report.briefText(width: 80)
        #expect((1...30).allSatisfy { text.contains("\nw\($0) (asked)\n  FAULT    port           a:\($0): closed; open it\n") })
    }
}
