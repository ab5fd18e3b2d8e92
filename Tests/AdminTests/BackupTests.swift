import AdminModel
import Foundation
import Support
import Testing

@Suite struct BackupTests {
    private func backup(_ names: [String], cluster: String?) -> EnrolmentBackup {
        EnrolmentBackup(
            workers: names.map { .init(name: $0, token: "", key: Data(), since: Timestamp(milliseconds: 0)) }, cluster: cluster)
    }

    @Test(arguments: ["2026-01-01T02:30:00+02:30", "2025-12-31t19:00:00.000-05:00", "2026-01-01T00:00:00z"])
    func timesMayHaveAnOffset(time: String) {
        let text = "\u{feff}" + #"{"workers": [{"name": "w", "token": "t", "key": "", "since": "\#(time)"}]}"#
        #expect(EnrolmentBackup(parsing: Array(text.utf8))?.workers.first?.since.description == "2026-01-01T00:00:00.000Z")
    }

    private static let worker: String = #""name": "w", "token": "t", "key": "aHVudGVyMg==", "since": "2026-01-01T00:00:00Z""#

    @Test(
        arguments: [
            (" \n", "it is empty"), ("[]", "expected a JSON object"), ("{}", "workers: it is missing"),
            (#"{"workers": {}}"#, "workers: expected a list"), (#"{"workers": null}"#, "workers: it is null"),
            (#"{"workers": [{\#(worker)}, {"name": "x"}]}"#, "workers[1].token: it is missing"),
            (#"{"workers": [{\#(worker), "next_key": "hunter2!"}]}"#, "workers[0].next_key: it is not valid base64"),
            (#"{"workers": [{\#(worker), "node_ip": 7}]}"#, "workers[0].node_ip: expected text in quotes"),
            (#"{"workers": [{\#(worker), "ephemeral_seconds": -1}]}"#, "line 1: expected a whole number from 0 to 4294967295"),
            (
                #"{"workers": [{\#(worker.replacing("T00:00:00Z", with: ""))}]}"#,
                "workers[0].since: expected a time such as 2026-01-31T09:05:07Z"
            ),
            (#"{"workers": [{\#(worker)"#, "line 1: the file ends early, so it is truncated"),
            ("{\n\"workers\": [\n  hunter2]}", "line 3: expected a JSON value"),
            ("\u{feff}{\r\n\"a\\\"\": [true, {}]\r\n\"b\": 1}", "line 3: expected a comma or a closing bracket"),
            ("{\n\"key\": \"hunter2", "line 2: the text has no closing quote"),
            ("{\n// note\n}", "line 2: expected a key in quotes"),
            ("{\"workers\": []}\n{}", "line 2: expected the end of the file"),
            ("{\"a\": [1}", "line 1: the brackets do not match"),
        ] as [(String, String)])
    func anUnreadableExportSaysWhereAndWhy(text: String, expected: String) {
        let error = #expect(throws: EnrolmentBackup.Unreadable.self) { try EnrolmentBackup(reading: Array(text.utf8)) }
        #expect(error?.description == expected)
    }

    @Test func tooManyValuesAreRefusedBeforeTheyAreDecoded() {
        func text(_ count: Int) -> [UInt8] {
            Array((#"{"workers": [], "junk": [0"# + String(repeating: ",0", count: count) + "]}").utf8)
        }
        #expect(EnrolmentBackup(parsing: text(10)) != nil)
        #expect(EnrolmentBackup(parsing: text(1_000_000)) == nil)
    }

    @Test func aBackupIsNotReplacedByAnEmptyOrForeignOne() {
        let old = self.backup(["w1", "w2"], cluster: "a")
        #expect(self.backup([], cluster: "a").objection(toReplacing: old) == "it holds 2 workers, and this server knows none")
        #expect(self.backup(["w3"], cluster: "b").objection(toReplacing: old) == "it holds 2 workers of another cluster")
        #expect(self.backup(["w1", "w2"], cluster: "b").objection(toReplacing: old) == nil, "it was restored there")
        #expect(self.backup(["w1"], cluster: "a").objection(toReplacing: old) == nil)
    }

    @Test func aSettingsFileKeepsItsRevisionThroughAnEditor() {
        for document in [SettingsDocument(revision: 3, text: "clients: {}\n"), SettingsDocument(revision: 0, text: "")] {
            let saved = "\u{feff}" + document.fileText.replacing("\n", with: "\r\n") + "\r\n"
            #expect(SettingsDocument(fileText: saved, defaultRevision: 9) == document)
        }
        #expect(
            SettingsDocument(fileText: "clients: {}", defaultRevision: 9) == SettingsDocument(revision: 9, text: "clients: {}\n"))
    }
}
