import Foundation
import TestKit
import Testing

@testable import Scenarios

@Suite("Commands on the hosts of a running cluster")
struct HostCommandTests {
    private let caller = ProgramCaller()

    @Test("a shell splits quoted arguments into the original ones", arguments: ["sh", "bash"])
    func quoting(shell: String) async throws {
        let nasty = [
            "", "plain", "two words", "it's", "'", "''", "\"", "$HOME", "`id`", "$(id)", "a;b", "a&b", "a|b", "*", "?", "[a]",
            "~",
            "#c", "!x", "\\", "\\'", "a\nb", "\t", "-n", "--", "ümlaut", "{a,b}", "<x>", "table inet t { chain c { drop; }; }",
        ]
        let outcome = await self.caller.call([shell, "-c", "printf '%s\\0' " + ShellWords.joined(nasty)], within: .seconds(10))
        let words = outcome.output.split(separator: 0, omittingEmptySubsequences: false).dropLast().map {
            String(decoding: $0, as: UTF8.self)
        }
        #expect(words == nasty)
    }

    @Test("a remote command is one quoted argument of a non-interactive ssh; a local one is unchanged")
    func places() {
        let words = ["gotunnelctl", "move", "--", "worker-1", "it's"]
        #expect(HostCommand(RunningMember(.server, "a"), words).onThisMachine(sockets: nil) == words)
        let root = RunningMember(.server, "a", needsSudo: true)
        #expect(HostCommand(root, ["x"]).onThisMachine(sockets: nil) == ["sudo", "-n", "--", "x"])
        let remote = HostCommand(RunningMember(.server, "a", ssh: "me@host", needsSudo: true), words).onThisMachine(
            sockets: "/tmp/s")
        #expect(remote.first == "ssh")
        #expect(remote.contains("BatchMode=yes"))
        #expect(remote.contains("ControlPath=/tmp/s/%C"))
        #expect(remote.suffix(3) == ["--", "me@host", "sudo -n -- gotunnelctl move -- worker-1 'it'\\''s'"])
    }
}
