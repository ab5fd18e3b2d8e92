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

    private static let notJSON =
        "it is truncated, is not JSON in UTF-8, or has a number that is not a whole one from 0 to 4294967295"
    private static let worker: String = #""name": "w", "token": "t", "key": "aHVudGVyMg==", "since": "2026-01-01T00:00:00Z""#

    @Test(
        arguments: [
            (" \n", "it is empty"), ("[]", "expected a JSON object"), ("{}", "workers: it is missing"),
            (#"{"workers": {}}"#, "workers: expected a list"), (#"{"workers": null}"#, "workers: it is null"),
            (#"{"workers": [{\#(worker)}, {"name": "x"}]}"#, "workers[1].token: it is missing"),
            (#"{"workers": [{\#(worker), "next_key": "hunter2!"}]}"#, "workers[0].next_key: it is not valid base64"),
            (#"{"workers": [{\#(worker), "node_ip": 7}]}"#, "workers[0].node_ip: expected text in quotes"),
            (#"{"workers": [{\#(worker), "ephemeral_seconds": -1}]}"#, notJSON),
            (
                #"{"workers": [{\#(worker.replacing("T00:00:00Z", with: ""))}]}"#,
                "workers[0].since: expected a time such as 2026-01-31T09:05:07Z"
            ),
            (#"{"workers": [{\#(worker)"#, notJSON), ("{\n\"workers\": [\n  hunter2]}", notJSON),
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
            let saved = document.fileText.replacing("\n", with: "\r\n") + "\r\n"
            #expect(SettingsDocument(fileText: saved, defaultRevision: 9) == document)
        }
        #expect(
            SettingsDocument(fileText: "clients: {}", defaultRevision: 9) == SettingsDocument(revision: 9, text: "clients: {}\n"))
    }
}
