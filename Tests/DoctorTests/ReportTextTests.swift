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
}
