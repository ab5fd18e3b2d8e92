import TestKit
import Testing

struct LogEntryTests {
    private static let leader =
        #"{"time":"2026-11-23T07:58:48.893Z","level":"notice","message":"leadership changed","event":"leader-changed","leader":"server-2","role":"leader","term":"4"}"#
    private static let dead =
        #"{"time":"2026-11-23T07:58:49.001Z","level":"warning","message":"peer is dead","event":"peer-dead","generation":"1","peer":"server-1","state":"dead"}"#

    @Test("parses the time, the message and the fields")
    func line() throws {
        let entry = try #require(LogEntry(line: Self.leader))
        #expect(entry.time == 1_795_420_728_893)
        #expect(entry.isNewLeader && entry.fields["term"] == "4" && entry.dead == nil)
        let death = try #require(LogEntry(line: Self.dead))
        #expect(death.dead == "server-1" && !death.isNewLeader && death.suspected == nil)
    }

    @Test(
        "rejects anything but a JSON log line",
        arguments: [
            "", "Fatal error: out of range", #"{"time":"2026"#, #"{"message":"peer is dead"}"#, "[1]",
        ])
    func noLine(text: String) { #expect(LogEntry(line: text) == nil) }

    @Test("distinguishes leaders from followers, and suspects from other states")
    func others() throws {
        let heard = try #require(LogEntry(line: Self.leader.replacing(#""role":"leader""#, with: #""role":"follower""#)))
        #expect(!heard.isNewLeader)
        let changed = Self.dead.replacing("peer is dead", with: "peer changed")
        let suspected = try #require(LogEntry(line: changed.replacing(#""state":"dead""#, with: #""state":"suspect""#)))
        #expect(suspected.suspected == "server-1")
        #expect(try #require(LogEntry(line: changed)).suspected == nil)
    }
}
