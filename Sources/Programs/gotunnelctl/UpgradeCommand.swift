import AdminClient
import AdminModel
import ArgumentParser

/// `gotunnelctl upgrade`.
struct Upgrade: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Upgrade the running process to the installed program.",
        discussion: """
            The process keeps its connections, its streams and its PID; traffic pauses briefly. If the new program would not \
            start with the current configuration, the upgrade is refused and nothing changes. If it cannot read this \
            version's handoff, the streams are drained first.
            """)

    @OptionGroup var connection: Connection

    func run() async throws {
        let client = self.connection.client
        let before = try await client.status().process
        report(try await client.upgrade())
        let after = try await client.successor(of: before)
        guard after.pid == before.pid else {
            throw Failure("the process exited during the upgrade and was restarted; see its log", exitCode: 70)
        }
        guard let handoff = after.handoff else {
            return Console.write("the new program is running; it started without a handoff\n")
        }
        Console.write(
            "the new program is running: \(handoff.carried) connections preserved, \(handoff.lost) reset, paused for "
                + "\(Int(handoff.pauseSeconds * 1_000)) ms\n")
        if handoff.lost > 0 { throw Failure("connections were lost; see the process's log", exitCode: 70) }
    }
}
