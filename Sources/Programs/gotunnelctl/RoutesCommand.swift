import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser

/// `gotunnelctl routes`.
struct Routes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show how this machine reaches Nodes and pods, and the workers' paths.",
        usage: """
            gotunnelctl routes [--socket <path>] [--json] [--filter <text>]
                               [--offset <number>] [--limit <number>]
            """,
        discussion: """
            First comes what needs attention: routes that are offline or refused, or have a side effect. Then come the paths \
            between workers, by a direct link or through the servers, and those to workers that a controller dials. Last are \
            all other destinations.

            In a pipe, destinations that are reached in the same way share a line, and "no tunnel" stands for this \
            controller's network. For --json, --filter, --offset and --limit, each destination is a row.
            """)

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func run() async throws {
        let answer: AdminClient.Answer = try await connection.client.list("routes", selection.query)
        try selection.print(answer, of: "routes", output) { RouteTables.text(of: $0, isForTerminal: Console.isTerminal) }
    }
}
