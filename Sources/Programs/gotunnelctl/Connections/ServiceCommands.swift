import Addresses
import AdminClient
import AdminModel
import AdminOutput
import ArgumentParser
import Provisioning
import Settings

/// `gotunnelctl service`.
struct ServiceCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service", abstract: "List, add and remove the services for workers.",
        subcommands: [List.self, Add.self, Remove.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List this controller's services, or those that this worker is offered.")

        private struct Offered: Encodable {
            let name: String
        }

        @OptionGroup var output: Output
        @OptionGroup var connection: Connection

        func run() async throws {
            switch try await connection.client.status() {
            case .server(let status):
                guard !output.json else {
                    try Console.write(json: status.services)
                    return
                }
                show(Tables.services(status.services), empty: "no services")
            case .client(let status):
                let names: [String] = status.services
                guard !output.json else {
                    try Console.write(json: names.map(Offered.init))
                    return
                }
                show(names.reduce(into: Table([.init("SERVICE")])) { $0.add([$1]) }, empty: "no services")
            }
        }
    }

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

        @OptionGroup var output: Output
        @OptionGroup var connection: Connection

        func run() async throws {
            let name = try Endpoint.name(name)
            let target = try Endpoint.target(target)
            let claimants: [ExposureRow] = try await self.exposures(atPortOf: target)
            let exposure: ExposureRow? = claimants.first { $0.listens(at: target) }
            let result = try await ServiceCommands.change(connection.client) {
                try SettingsEdit.adding(name, target: target, mappedBy: exposure?.client, to: $0)
            }
            let warning: String? = try await target.warningIfDown(for: connection.client.status().process)
            let port = target.hostPort?.port ?? 0
            let loss: String? = (exposure == nil ? claimants.first : nil).map {
                "the exposure \($0.name) of \($0.client) cannot have the port \(port) any more; if the service is to lead there, "
                    + "give it mapped_by: \($0.client) with gotunnelctl settings edit"
            }
            let command = "gotunnelctl forward \(port < 1_024 ? 8_000 + port : port) \(name)"
            let subject: String = exposure.map { "\(target), the mapped port of \($0.name) on \($0.client)," } ?? "\(target)"
            try ChangeReport(
                changed: result != nil, text: "\(subject) is offered as \(name). To reach it on a worker, run:\n\n  \(command)",
                warnings: [warning, loss].compactMap(\.self), messages: result?.messages
            ).print(output)
        }

        /// Those that have the port of a target on this machine, or ask for it.
        private func exposures(atPortOf target: TargetAddress) async throws -> [ExposureRow] {
            guard let address = target.hostPort, address.host.isLocal(among: Addresses.Host.ofThisMachine),
                case .server = try await connection.client.status()
            else { return [] }
            let rows: [ExposureRow] = try AdminClient.decode(try await connection.client.list("exposures", ListQuery()).body)
            return rows.filter { $0.port == address.port && $0.protocol == nil }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove a service, and reset its connections.")

        @Argument(help: "The name of the service.", completion: .services(of: .server))
        var name: String

        @OptionGroup var output: Output
        @OptionGroup var connection: Connection

        func run() async throws {
            let name = try Endpoint.name(name)
            let result = try await ServiceCommands.change(connection.client) { text in
                guard let edited = try SettingsEdit.removing(name, from: text) else {
                    throw Failure(
                        "the cluster settings have no service \(name); remove one from a server's file there", exitCode: 69)
                }
                return edited
            }
            var report = ChangeReport(
                changed: true, text: "\(name) is removed from the cluster settings.", messages: result?.messages)
            if case .server(let status) = try await connection.client.status(),
                status.services.contains(where: { $0.name == name })
            {
                report.warnings = ["the file of \(status.name) also defines \(name), which it still offers"]
            }
            try report.print(output)
        }
    }

    /// Edits the current settings, and again if someone else has changed them meanwhile. Nil if nothing had to change.
    private static func change(_ admin: AdminClient, _ edit: (String) throws -> String) async throws -> ActionResult? {
        var attempt: Int = 0
        while true {
            attempt += 1
            let current = try await admin.settings()
            let text = try edit(current.text)
            guard text != current.text else { return nil }
            do {
                return try await admin.apply(SettingsDocument(revision: current.revision, text: text))
            } catch let error as AdminClientError where error.status == 409 && attempt < 10 {
                try await Task.sleep(for: .milliseconds(.random(in: 10...200)))
            }
        }
    }
}

extension ExposureRow {
    /// One that is unhealthy may only have asked for another program's port. Without `bind`, only loopback is sure.
    fileprivate func listens(at target: TargetAddress) -> Bool {
        guard self.healthy, let address = target.hostPort?.address else { return false }
        let bound: IPAddress = self.bind.flatMap { IPAddress($0) } ?? .loopback
        return bound.isAny || bound == address
    }
}
