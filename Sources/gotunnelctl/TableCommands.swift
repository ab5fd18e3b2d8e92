import AdminClient
import AdminModel
import ArgumentParser
import Support

/// A command that prints one list of the admin API, as a table or with `--json` as it was received.
protocol TableCommand: AsyncParsableCommand {
    /// The list is at `/v1/<resource>`.
    static var resource: String { get }
    var connection: Connection { get }
    var output: Output { get }

    func table(from client: AdminClient) async throws -> Table
}

extension TableCommand {
    func run() async throws {
        let client = connection.client
        if output.json { return Console.write(try await client.raw("/v1/\(Self.resource)")) }
        show(try await table(from: client), empty: "no \(Self.resource)")
    }
}

struct Peers: TableCommand {
    static let configuration = CommandConfiguration(abstract: "List the other servers of the cluster.")
    static let resource = "peers"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func table(from client: AdminClient) async throws -> Table { Tables.peers(try await client.peers()) }
}

struct Clients: TableCommand {
    static let configuration = CommandConfiguration(abstract: "List the clients that have a session.")
    static let resource = "clients"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func table(from client: AdminClient) async throws -> Table { Tables.clients(try await client.clients(), now: .now()) }
}

struct Exposures: TableCommand {
    static let configuration = CommandConfiguration(abstract: "List the clients' exposures and their mapped ports.")
    static let resource = "exposures"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func table(from client: AdminClient) async throws -> Table { Tables.exposures(try await client.exposures()) }
}

struct Streams: TableCommand {
    static let configuration = CommandConfiguration(abstract: "List the open streams.")
    static let resource = "streams"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func table(from client: AdminClient) async throws -> Table { Tables.streams(try await client.streams(), now: .now()) }
}

struct Routes: TableCommand {
    static let configuration = CommandConfiguration(abstract: "List egress routes; on a client, intercepted addresses.")
    static let resource = "routes"

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func table(from client: AdminClient) async throws -> Table { Tables.routes(try await client.routes()) }
}

/// Prints a table, truncated to fit only on a terminal. An empty one becomes a note on standard error, so `wc -l` counts 0.
func show(_ table: Table, empty: String) {
    if table.isEmpty {
        Console.remark(empty)
    } else {
        Console.write(table.render(width: Console.width))
    }
}
