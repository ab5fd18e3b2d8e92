import ArgumentParser
import Provisioning

/// `gotunnelctl forward`.
struct Forward: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Reach a service of the controllers on a port of this worker.",
        discussion: """
            The forward lasts and applies at once. If the port is taken or the service is not offered, nothing is changed.

              gotunnelctl forward 8080 web
            """)

    @Argument(help: "Where to listen: a port on 127.0.0.1, or HOST:PORT.")
    var port: String

    @Argument(help: "The name of the service.", completion: .services(of: .client))
    var service: String?

    @Flag(help: "Remove the forward.")
    var remove = false

    @OptionGroup var connection: Connection

    func validate() throws {
        guard remove || service != nil else { throw ValidationError("Missing expected argument '<service>'") }
    }

    func run() async throws {
        let (listen, name) = (try Endpoint.address(port), try service.map(Endpoint.name))
        let change = try await ClientChange(connection.client(preferring: .client))
        let subject = "the forward on \(listen)"
        guard let name, !remove else {
            try await change.apply(change.files.removeForward(listen), to: subject)
            return Console.write("\(listen) is no longer forwarded.\n")
        }
        let result = try await change.apply(change.files.forward(listen, to: name), to: subject) {
            Verdict.ofForward("\(listen)", in: $0)
        }
        Console.warn(result.warning)
        Console.write("\(listen) leads to the service \(name).\n")
    }
}
