import AdminModel
import ArgumentParser
import Support

/// `gotunnelctl drain`.
struct Drain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Take no new work and let the old finish.",
        discussion: """
            The process stays; undrain takes it back. What is left after drain_timeout of
            the configuration is reset, with or without --wait.
            """)

    @OptionGroup var connection: Connection

    @Flag(
        help: "Wait until no other server drains, then drain, and return when nothing is left or the time is over.")
    var wait = false

    func run() async throws {
        report(try await connection.client.drain(wait: wait))
    }
}

/// `gotunnelctl undrain`.
struct Undrain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Take new work again after a drain.")

    @OptionGroup var connection: Connection

    func run() async throws {
        report(try await connection.client.undrain())
    }
}

/// `gotunnelctl reload`.
struct Reload: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Read the configuration again, as SIGHUP does.",
        discussion: "Says what changed and what needs a restart. A wrong file changes nothing and exits 78.")

    @OptionGroup var connection: Connection

    func run() async throws {
        report(try await connection.client.reload())
    }
}

/// `gotunnelctl evict`.
struct Evict: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "End the session of a client, and with it its streams.",
        discussion: "The client may come back at once; to keep it out, remove its token and reload.")

    @OptionGroup var connection: Connection

    @Argument(help: "The client's name.")
    var client: String

    func run() async throws {
        report(try await connection.client.evict(client: client))
    }
}

/// `gotunnelctl move`.
struct Move: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Ask a client to open its new streams at another server.")

    @OptionGroup var connection: Connection

    @Argument(help: "The client's name.")
    var client: String

    @Argument(help: "The name of the server that is to have it.")
    var peer: String

    func run() async throws {
        report(try await connection.client.move(client: client, to: peer))
    }
}

/// `gotunnelctl release`.
struct Release: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Free a mapped port that is reserved for an absent client.",
        discussion: "A fixed port is kept for its client until it has been unused for 7 days. Any one server will do.")

    @OptionGroup var connection: Connection

    @Argument(help: "The port.")
    var port: Int

    func validate() throws {
        guard (1...65_535).contains(port) else { throw ValidationError("\(port) is not a port from 1 to 65535") }
    }

    func run() async throws {
        report(try await connection.client.release(port: UInt16(clamping: port)))
    }
}

func report(_ result: ActionResult) {
    for message in result.messages { Console.write(PrintableText.clean(message, limit: 1000) + "\n") }
}
