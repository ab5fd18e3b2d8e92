import Foundation
import Logging
import Testing

@testable import TunnelServer

@Suite struct LeaderHooksTests {
    /// Leadership was won, lost, won and lost while the first hook ran. The second is obsolete, whether or not there is an
    /// `on_follower` hook.
    @Test func whatIsOutOfDateDoesNotRun() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "hooks-\(UInt64.random(in: 0...(.max)))")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let (terms, end) = (folder.appending(path: "terms").path, folder.appending(path: "end").path)
        let hooks = LeaderHooks(
            onLeader: ["/bin/sh", "-c", "echo $GOTUNNEL_TERM >> \(terms); until [ -e \(end) ]; do sleep 0.01; done"],
            onFollower: [], server: "a", logger: Logger(label: "test"))
        hooks.run(.leader, term: 5)
        // Blocks instead of suspending: among hundreds of tests, a suspension could outlast the hook's timeout.
        while !FileManager.default.fileExists(atPath: terms) { usleep(1_000) }
        hooks.run(.follower, term: 6)
        hooks.run(.leader, term: 7)
        hooks.run(.follower, term: 8)
        try Data().write(to: URL(filePath: end))
        await hooks.waitUntilIdle()
        #expect(try String(contentsOfFile: terms, encoding: .utf8) == "5\n")
    }
}
