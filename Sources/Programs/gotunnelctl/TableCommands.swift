import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Support

/// The options that select rows of a list.
struct Selection: ParsableArguments {
    @Option(
        help: ArgumentHelp("Only rows with this text in a name, address, state or reason; a,b means either.", valueName: "text"))
    var filter = ""

    @Option(help: ArgumentHelp("Skip this many rows.", valueName: "number"))
    var offset = 0

    @Option(help: ArgumentHelp("Print at most this many rows.", valueName: "number"))
    var limit: Int?

    var query: ListQuery { ListQuery(filter: filter, offset: offset, limit: limit) }

    func validate() throws {
        guard offset >= 0, limit ?? 0 >= 0 else { throw ValidationError("--offset and --limit must be 0 or more.") }
    }
}

/// A command that prints one list of the admin API, as a table or with `--json` as it was received.
protocol TableCommand: AsyncParsableCommand {
    associatedtype Row: Decodable

    /// The list is at `/v1/<resource>`.
    static var resource: String { get }
    var connection: Connection { get }
    var output: Output { get }
    var selection: Selection { get }

    func fetch() async throws -> AdminClient.Answer
    func table(of rows: [Row]) -> Table
}

extension TableCommand {
    /// The generated usage line would not fit a terminal.
    static func listing(_ abstract: String) -> CommandConfiguration {
        let command = "gotunnelctl \(resource)"
        return CommandConfiguration(
            abstract: abstract,
            usage: """
                \(command) [--socket <path>] [--json] [--filter <text>]
                \(String(repeating: " ", count: command.count)) [--offset <number>] [--limit <number>]
                """)
    }

    func fetch() async throws -> AdminClient.Answer { try await connection.client.list(Self.resource, selection.query) }

    func run() async throws {
        try selection.print(try await fetch(), of: Self.resource, output) { table(of: $0).render(width: Console.width) }
    }
}

extension Selection {
    /// Prints the selected rows of a list, and on standard error how many there are in all.
    func print<Row: Decodable>(
        _ answer: AdminClient.Answer, of resource: String, _ output: Output, as text: ([Row]) -> String
    ) throws {
        let (body, total) = answer
        if output.json {
            Console.write(body)
            return
        }
        let rows: [Row] = try AdminClient.decode(body)
        let subject: String = filter.isEmpty ? resource : "matching \(resource)"
        if !rows.isEmpty { Console.write(text(rows)) }
        if let total, rows.count < total {
            Console.remark(
                rows.isEmpty
                    ? "none of \(total) \(subject) selected" : "\(offset + 1) to \(offset + rows.count) of \(total) \(subject)")
        } else if rows.isEmpty {
            Console.remark("no \(subject)")
        }
    }
}

struct Peers: TableCommand {
    static let configuration = listing("List the other controllers.")
    static let resource = "peers"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func fetch() async throws -> AdminClient.Answer {
        // A worker's admin API answers with an empty list, which would look like a controller without peers.
        if !output.json, case .client = try await connection.client.status() {
            throw Failure(AdminError.needsController.message, exitCode: 69)
        }
        return try await connection.client.list(Self.resource, selection.query)
    }

    func table(of rows: [PeerStatus]) -> Table { Tables.peers(rows, isForTerminal: Console.isTerminal) }
}

struct Clients: TableCommand {
    static let configuration = listing("List the workers' sessions, on all controllers.")
    static let resource = "clients"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func table(of rows: [ClientRow]) -> Table { Tables.clients(rows, now: .now()) }
}

struct Workers: TableCommand {
    static let configuration = listing("List every worker with its traffic.")
    static let resource = "workers"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func fetch() async throws -> AdminClient.Answer { try await connection.client.workers(selection.query) }
    func table(of rows: [WorkerRow]) -> Table { Tables.workers(rows, now: .now()) }
}

struct Exposures: TableCommand {
    static let configuration = listing("List the workers' exposures and their mapped ports.")
    static let resource = "exposures"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func table(of rows: [ExposureRow]) -> Table { Tables.exposures(rows) }
}

struct Streams: TableCommand {
    static let configuration = listing("List the open streams of this machine.")
    static let resource = "streams"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func table(of rows: [StreamRow]) -> Table { Tables.streams(rows, now: .now()) }
}

struct Events: TableCommand {
    static let configuration = listing("List recent log entries, newest first.")
    static let resource = "events"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output
    @OptionGroup var selection: Selection

    func table(of rows: [EventRow]) -> Table { Tables.events(rows, isForTerminal: Console.isTerminal) }

    /// A long message is wrapped, and not truncated.
    func run() async throws { try selection.print(try await fetch(), of: Self.resource, output) { table(of: $0).render() } }
}

/// Prints a table, truncated to fit only on a terminal. An empty one becomes a note on standard error, so `wc -l` counts 0.
func show(_ table: Table, empty: String) {
    if table.isEmpty {
        Console.remark(empty)
    } else {
        Console.write(table.render(width: Console.width))
    }
}
