import Addresses
import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Settings
import Support

/// `gotunnelctl nodes`.
struct Nodes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List every machine, and what is wrong with it.",
        usage: """
            gotunnelctl nodes [<name>] [--socket <path>] [--json] [--filter <text>]
                              [--offset <number>] [--limit <number>]
            """,
        discussion: """
            Run it on a controller. It lists the controllers, the workers and any other Kubernetes Nodes, and their \
            findings. In a pipe, each machine has one line, with its worst finding. It shows what the daemons know, and probes \
            nothing; gotunnelctl doctor does.
            """)

    @Argument(help: "Show only the machine with this name or node address, with all its findings.", completion: .machines)
    var name: String?

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func validate() throws {
        guard name == nil || selection.query == ListQuery() else {
            throw ValidationError("Pass either a name, or --filter, --offset and --limit.")
        }
    }

    func run() async throws {
        guard let name else {
            try await list()
            return
        }
        let unknown = Failure("no machine is called \(PrintableText.quoted(name)); see gotunnelctl nodes", exitCode: 69)
        guard let valid = Names.processName(name) else { throw unknown }
        let key: String = IPAddress(valid) == nil ? "name" : "node_address"
        let body: [UInt8] = try await fetch(ListQuery(filter: "\(key)=\(valid)")).body
        let rows: [NodeRow] = try AdminClient.decode(body)
        guard !rows.isEmpty else { throw unknown }
        if output.json { Console.write(body) } else { Console.write(rows.map(NodesText.details).joined(separator: "\n")) }
    }

    private func list() async throws {
        var advice: String?
        try selection.print(try await fetch(selection.query), of: "machines", output) { (rows: [NodeRow]) in
            advice = NodesText.adviceOnOtherNodes(in: rows)
            return NodesText.list(rows, width: Console.width)
        }
        if let advice { Console.remark("\n" + advice) }
    }

    private func fetch(_ query: ListQuery) async throws -> AdminClient.Answer { try await connection.client.list("nodes", query) }
}

extension AdminClient {
    /// Returns the machines that match a filter. It serves advice alone, so a daemon that cannot answer gives none.
    func machines(matching filter: String) async -> [NodeRow] {
        (try? await Self.decode(self.list("nodes", ListQuery(filter: filter)).body)) ?? []
    }
}
