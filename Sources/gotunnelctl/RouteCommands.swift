import AdminClient
import ArgumentParser

/// `gotunnelctl routes`.
struct Routes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List egress routes; on a client, intercepted addresses.")

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func run() async throws {
        let client = connection.client
        if output.json { return Console.write(try await client.raw("/v1/routes")) }
        show(Tables.routes(try await client.routes()), empty: "no routes")
    }
}

/// `gotunnelctl open-test`.
struct OpenTest: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "open-test", abstract: "Test a connection as the apiserver would open it.",
        discussion: "Prints the route taken and sends no data. Exits 69 if it cannot be opened.")

    @OptionGroup var connection: Connection

    @Argument(help: ArgumentHelp("Such as worker-1:10250, or a pod's or Service's address and port.", valueName: "host:port"))
    var target: String

    func run() async throws {
        report(try await connection.client.openTest(target: target))
    }
}
