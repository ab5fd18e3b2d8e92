import AdminClient
import AdminModel
import ArgumentParser
import Provisioning

/// `gotunnelctl service`.
struct ServiceCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service", abstract: "Add and remove services in the cluster settings.",
        subcommands: [Add.self, Remove.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let workers reach an address on the controllers' side.",
            discussion: """
                Every controller dials the target itself, so a port alone means that port on each of them. It needs a quorum.

                  gotunnelctl service add web 80
                """)

        @Argument(help: "The name that workers use.")
        var name: String

        @Argument(help: "A port on 127.0.0.1, HOST:PORT or unix:/PATH.")
        var target: String

        @OptionGroup var connection: Connection

        func run() async throws {
            let (name, target) = (try Endpoint.name(name), try Endpoint.target(target))
            try await ServiceCommands.change(connection.client) { try ServiceEdit.adding(name, target: target, to: $0) }
            Console.warn(await target.warningIfDown())
            let port = target.hostPort?.port ?? 0
            let command = "gotunnelctl forward \(port < 1_024 ? 8_000 + port : port) \(name)"
            Console.write("\(target) is offered as \(name). To reach it on a worker, run:\n\n  \(command)\n")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove a service, and reset its connections.")

        @Argument(help: "The name of the service.", completion: .services(of: .server))
        var name: String

        @OptionGroup var connection: Connection

        func run() async throws {
            let name = try Endpoint.name(name)
            try await ServiceCommands.change(connection.client) { text in
                guard let edited = try ServiceEdit.removing(name, from: text) else {
                    throw Failure(
                        "the cluster settings have no service \(name); remove one from a server's file there", exitCode: 69)
                }
                return edited
            }
            Console.write("\(name) is removed from the cluster settings.\n")
            if case .server(let status) = try await connection.client.status(),
                status.services.contains(where: { $0.name == name })
            {
                Console.warn("the file of \(status.name) also defines \(name), which it still offers")
            }
        }
    }

    /// Edits the current settings, and again if someone else has changed them meanwhile.
    private static func change(_ admin: AdminClient, _ edit: (String) throws -> String) async throws {
        for attempt in 1... {
            let current = try await admin.settings()
            let text = try edit(current.text)
            guard text != current.text else { return }
            do {
                return report(try await admin.apply(SettingsDocument(revision: current.revision, text: text)))
            } catch let error as AdminClientError where error.status == 409 && attempt < 10 {
                try await Task.sleep(for: .milliseconds(.random(in: 10...200)))
            }
        }
    }
}
