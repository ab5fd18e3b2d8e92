import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Provisioning

/// `gotunnelctl forward`.
struct Forward: MachineCommand {
    static let configuration = CommandConfiguration(
        abstract: "Reach a service of the controllers on a port of this worker.",
        usage: """
            gotunnelctl forward [<port>] [<service>] [--remove] [--json]
                                [--socket <path>]
            """,
        discussion: """
            The forward lasts and applies at once. If the port is taken or the service is not offered, nothing is changed.

              gotunnelctl forward 8080 web
            """)

    @Argument(help: "Where to listen: a port on 127.0.0.1, or HOST:PORT. Without it, lists the forwards.")
    var port: String?

    @Argument(help: "The name of the service.", completion: .services(of: .client))
    var service: String?

    @Flag(help: "Remove the forward.")
    var remove = false

    @OptionGroup var output: Output
    @OptionGroup var connection: Connection

    func validate() throws {
        guard !remove || port != nil else { throw ValidationError("Missing expected argument '<port>'") }
        guard remove || port == nil || service != nil else { throw ValidationError("Missing expected argument '<service>'") }
    }

    func run() async throws {
        guard let port else {
            let rows: [ForwardStatus] = try await ClientChange.status(connection.client(preferring: .client)).forwards
            output.json ? try Console.write(json: rows) : show(Tables.forwards(rows), empty: "no forwards")
            return
        }
        let listen = try Endpoint.address(port)
        let name = try service.map(Endpoint.service)
        let change = try await ClientChange(connection.client(preferring: .client))
        let subject = "the forward on \(listen)"
        guard let name, !remove else {
            try await change.apply(change.files.removeForward(listen), to: subject)
            try ChangeReport(changed: true, text: "\(listen) is no longer forwarded.").print(output)
            return
        }
        let steps: [Step] = try change.files.forward(listen, to: name)
        let (status, warning) = try await change.apply(steps, to: subject) { Verdict.ofForward("\(listen)", in: $0) }
        try ChangeReport(
            changed: !steps.isEmpty, text: "\(listen) leads to the service \(name).", warnings: warning.map { [$0] } ?? [],
            forward: status.forwards.first { $0.listen == "\(listen)" && $0.protocol == nil }
        ).print(output)
    }
}
