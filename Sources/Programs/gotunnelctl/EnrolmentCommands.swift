import AdminModel
import ArgumentParser
import Recovery
import Settings
import Support

/// `gotunnelctl enrolment`.
struct EnrolmentCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "enrolment", abstract: "List, export and import the enrolled workers.",
        subcommands: [List.self, Export.self, Import.self], aliases: ["enrollment"])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the enrolled workers and the open invitations.")

        @OptionGroup var connection: Connection
        @OptionGroup var output: Output

        func run() async throws {
            if output.json {
                Console.write(try await connection.client.raw("/v1/enrolment"))
                return
            }
            let list = try await connection.client.enrolment()
            let now = Timestamp.now()
            var table = Table([.init("NAME"), .init("KIND"), .init("ID"), .init("STATE")])
            for worker in list.workers {
                var state: String = "joined \(HumanText.duration(now.seconds(since: worker.since))) ago"
                if worker.nextToken != nil { state += "; has two tokens: repeat its join" }
                table.add([
                    worker.name, "worker", worker.token,
                    state + Self.notes(worker.ephemeralSeconds, worker.dial, worker.nodeIp, worker.nodeAddress),
                ])
            }
            for invitation in list.invitations {
                let uses = invitation.usesLeft == 1 ? "1 use" : "\(invitation.usesLeft) uses"
                let state = "\(uses) left, expires in \(HumanText.duration(invitation.expires.seconds(since: now)))"
                table.add([
                    invitation.names, "\(invitation.role) invitation", invitation.id,
                    state + Self.notes(invitation.ephemeralSeconds, invitation.dial, invitation.nodeIp, invitation.nodeAddress),
                ])
            }
            show(table, empty: "no enrolled workers and no open invitations")
        }

        private static func notes(_ ephemeralSeconds: UInt32?, _ dial: String?, _ nodeIP: String?, _ nodeAddress: Bool?) -> String
        {
            let notes: [String?] = [
                ephemeralSeconds.map { "; ephemeral (\(DurationText.format(.seconds($0))))" }, dial.map { "; dialled at \($0)" },
                nodeIP.map { "; ordinary Node \($0)" }, nodeAddress ?? true ? nil : "; off the node network",
            ]
            return notes.compactMap(\.self).joined()
        }
    }

    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Export the enrolled workers and the cluster settings.",
            discussion: """
                Works without a quorum. The file holds the workers' keys and gets mode 0600. To back up the whole cluster, use \
                gotunnelctl backup.
                """)

        @OptionGroup var connection: Connection

        @Argument(help: "The file to write, or - for standard output.", completion: .file())
        var file: String

        @Flag(help: "Replace an export even with an empty one, or with that of another cluster.")
        var force = false

        func run() async throws {
            let backup = try await connection.client.exportEnrolment()
            let target = SecretFile(file)
            let old: EnrolmentBackup? = target.present(limit: EnrolmentBackup.sizeLimit).flatMap { EnrolmentBackup(parsing: $0) }
            if !force, let objection = old.flatMap(backup.objection(toReplacing:)) {
                throw Failure(
                    "\(target) was kept: \(objection); restore it with gotunnelctl enrolment import, or pass --force",
                    exitCode: 69)
            }
            try target.write(try AdminJSON.encode(backup, pretty: true) + Array("\n".utf8)) {
                "workers exported to \($0): \(backup.workers.count)"
            }
        }
    }

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add the workers and the cluster settings of an export.",
            discussion: "Present workers keep all that they have. Workers that were revoked since the export are admitted again.")

        @OptionGroup var connection: Connection

        @Argument(help: "A file from gotunnelctl enrolment export, or - for standard input.", completion: .file())
        var file: String

        func run() async throws {
            let source = SecretFile(file)
            let bytes: [UInt8] = try source.read(limit: EnrolmentBackup.sizeLimit)
            guard !ClusterBackup.isBackup(bytes) else {
                throw Failure("\(source) is from gotunnelctl backup; use gotunnelctl restore", exitCode: 64)
            }
            let backup: EnrolmentBackup
            do { backup = try EnrolmentBackup(reading: bytes) } catch {
                throw Failure("\(source): \(error); use an unchanged file from gotunnelctl enrolment export", exitCode: 64)
            }
            report(try await connection.client.importEnrolment(backup))
        }
    }
}
