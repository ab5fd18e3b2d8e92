import ArgumentParser
import Foundation
import UnixSignals
import Workloads

/// `gotunnel-chaos backend`.
struct BackendCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backend",
        abstract: "Runs the server for `traffic requests` and `traffic streams`.",
        discussion: """
            Serves HTTPS with a new certificate at each start: /readyz, /stats (counters
            as JSON), and a small object on every other path. The pattern listener sends
            a known byte pattern on each stream and verifies the one that it receives.

            Prints `ready` once it is bound. Stops on SIGTERM, on SIGINT, and when a pipe
            on its standard input closes; open streams are then reset.
            """)

    @Option(help: ArgumentHelp("Its name in X-Server and in the header of streams.", valueName: "name"))
    var name: String

    @Option(
        help: ArgumentHelp("The address of the HTTPS server.", valueName: "ip:port"), transform: TrafficArguments.address)
    var https: TrafficAddress

    @Option(
        help: ArgumentHelp("The address of the pattern server.", valueName: "ip:port"), transform: TrafficArguments.address)
    var pattern: TrafficAddress

    func run() async throws {
        OpenFiles.raiseLimit()
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let backend = try await Backend.start(name: name, https: https.socket, pattern: pattern.socket)
        TrafficOutput.line("ready")
        await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask { for await _ in signals { break } }
            tasks.addTask { for await _ in StandardInput.end() {} }
            await tasks.next()
            tasks.cancelAll()
        }
        try await backend.stop()
    }
}

/// Detects that the parent process is gone.
private enum StandardInput {
    /// Finishes at end of file on a pipe or socket. A terminal or `/dev/null` says nothing about the parent, so it never does.
    static func end() -> AsyncStream<Never> {
        AsyncStream { continuation in
            var status = stat()
            let kind = fstat(STDIN_FILENO, &status) == 0 ? status.st_mode & S_IFMT : 0
            guard kind == S_IFIFO || kind == S_IFSOCK else { return }
            // The read blocks, so it gets a thread, which ends with the process.
            Thread.detachNewThread {
                var bytes = [UInt8](repeating: 0, count: 256)
                while true {
                    let count = read(STDIN_FILENO, &bytes, bytes.count)
                    if count == 0 || (count < 0 && errno != EINTR) { break }
                }
                continuation.finish()
            }
        }
    }
}
