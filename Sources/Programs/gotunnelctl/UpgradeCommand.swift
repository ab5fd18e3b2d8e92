import AdminClient
import AdminModel
import ArgumentParser
import Support

/// `gotunnelctl upgrade`.
struct Upgrade: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Upgrade the running process to the installed program.",
        discussion: """
            The process keeps its connections, its streams and its PID; traffic pauses briefly. If the new program would not \
            start with the current configuration, the upgrade is refused and nothing changes. If it cannot read this \
            version's handoff, the streams are drained first.
            """)

    private struct Summary: Encodable {
        let previousVersion: String
        let version: String
        @OrNull var handoff: HandoffStatus?
        let messages: [String]
    }

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var consent: Consent

    func run() async throws {
        let client = self.connection.client
        // This refuses a daemon that is too old to hand over to this version.
        let before: DaemonStatus = try await client.status()
        try await self.consent.confirmConfiguration(client)
        let result: ActionResult = try await client.upgrade()
        if !self.output.json { report(result) }
        let after: ProcessStatus = try await client.successor(of: before.process)
        guard after.pid == before.process.pid else {
            throw Failure("the process exited during the upgrade and was restarted; see its log", exitCode: 70)
        }
        let summary = Summary(
            previousVersion: Self.version(of: before), version: Self.version(of: try await client.status()),
            handoff: after.handoff, messages: result.messages)
        if self.output.json { try Console.write(json: summary) } else { Console.write(Self.text(of: summary)) }
        if after.handoff?.lost ?? 0 > 0 { throw Failure("connections were lost; see the process's log", exitCode: 70) }
    }

    private static func version(of status: DaemonStatus) -> String {
        switch status {
        case .server(let server): server.process.build ?? server.version
        case .client(let client): client.process.build ?? client.version
        }
    }

    private static func text(of summary: Summary) -> String {
        let handoff: String? = summary.handoff.map {
            ": \($0.carried) connections preserved, \($0.lost) reset, paused for \(Int($0.pauseSeconds * 1_000)) ms"
        }
        return "the new program is running\(handoff ?? "; it started without a handoff")\n"
            + "version: \(PrintableText.clean(summary.previousVersion)) before, \(PrintableText.clean(summary.version)) now\n"
    }
}
