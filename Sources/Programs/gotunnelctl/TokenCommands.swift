import AdminModel
import ArgumentParser
import Foundation
import Identity
import Settings
import StateFiles
import Support

/// `gotunnelctl token`.
struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Generate and list workers' tokens.", subcommands: [New.self, List.self])

    /// `gotunnelctl token new`.
    struct New: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Generate a token.",
            usage: """
                gotunnelctl token new [--client <name> ...] [--id <id>]
                                      [--output <file>] [--append <file>]
                """,
            discussion: """
                The token goes to standard output, or with --output to a file of mode 0600. What to write into the server's \
                configuration goes to standard error.

                  gotunnelctl token new --client k8s-worker-01 --output worker-1.token
                """)

        @Option(
            name: .customLong("client"),
            help: ArgumentHelp(
                "A client's name, or a pattern such as k8s-*, that the token is bound to; repeatable.", valueName: "name")
        )
        var clients: [String] = []

        @Option(help: ArgumentHelp("Its id in the configuration; by default the client's name.", valueName: "id"))
        var id: String?

        @Option(help: ArgumentHelp("Write the token to this file, which must not exist.", valueName: "file"), completion: .file())
        var output: String?

        @Option(
            help: ArgumentHelp(
                "Also add the token and its clients to this tokens_file, created if missing.", valueName: "file"),
            completion: .file())
        var append: String?

        func validate() throws {
            if append != nil, clients.isEmpty {
                throw ValidationError("--append needs --client NAME; '*' stands for any client.")
            }
            for name in clients where (try? NamePattern(name)) == nil {
                throw ValidationError("\"\(PrintableText.clean(name, limit: 80))\" is not a client's name or pattern.")
            }
            if let id, Names.label(id) == nil {
                throw ValidationError("An id consists of up to 63 lower-case letters, digits and inner hyphens.")
            }
        }

        func run() throws {
            var random = SystemRandomNumberGenerator()
            let taken = try append.map(Self.ids) ?? []
            var token = Token.generate(using: &random)
            // An id has 32 bits: one in a hundred fleets of 10 000 tokens would have a collision.
            while taken.contains(token.id) { token = Token.generate(using: &random) }
            if let output {
                guard !FileManager.default.fileExists(atPath: output) else {
                    throw Failure(
                        "\(PrintableText.clean(output)) already exists; remove it first if it is no longer needed", exitCode: 64)
                }
                try StateFile.write(Array("\(token.reveal())\n".utf8), toUserPath: output, mode: 0o600)
                Console.remark("wrote \(PrintableText.clean(output)) (mode 0600), token id \(token.id)")
            } else {
                Console.write(token.reveal() + "\n")
            }
            if let append { try Self.add("\(token.reveal()) \(clients.joined(separator: " "))\n", to: append) }
            for line in advice() { Console.remark(verbatim: line) }
        }

        private static func ids(in path: String) throws -> Set<String> {
            guard FileManager.default.fileExists(atPath: path) else { return [] }
            let configEnvironment = ConfigSource.configEnvironment(of: path)
            let entries = try TokensFile.read(path, in: configEnvironment, weakAllowed: true)
            return Set(try entries.map { try Token($0.source.read(in: configEnvironment).reveal(), allowWeak: true).id })
        }

        /// Appends in place, which keeps the file's owner and mode and is safe for concurrent runs.
        private static func add(_ line: String, to path: String) throws {
            let descriptor = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
            defer { if descriptor >= 0 { close(descriptor) } }
            var last = UInt8(ascii: "\n")
            let size = descriptor >= 0 ? lseek(descriptor, 0, SEEK_END) : 0
            if size > 0 { _ = pread(descriptor, &last, 1, size - 1) }
            let bytes = Array(((last == UInt8(ascii: "\n") ? "" : "\n") + line).utf8)
            guard descriptor >= 0, write(descriptor, bytes, bytes.count) == bytes.count, fsync(descriptor) == 0 else {
                throw Failure("cannot write \(PrintableText.clean(path)): \(String(cString: strerror(errno)))", exitCode: 74)
            }
        }

        private func advice() -> [String] {
            if let append { return ["in the server's configuration:", "  tokens_file: \(Self.quoted(Self.configured(append)))"] }
            guard !clients.isEmpty else {
                return ["shared: its holder can impersonate any client; --client NAME binds a token to one"]
            }
            let name = id ?? clients.first.flatMap(Self.label) ?? "clients"
            let bound = clients.map { "\"\(PrintableText.clean($0))\"" }.joined(separator: ", ")
            let path = Self.quoted(output.map(Self.configured) ?? "/etc/gotunnel/\(name).token")
            return [
                "in the server's configuration:", "  tokens:",
                "    - {id: \(name), token_file: \(path), clients: [\(bound)]}",
            ]
        }

        /// The default id for a client or pattern: `ip-10-0-0-7.internal` becomes `ip-10-0-0-7-internal`.
        private static func label(_ client: String) -> String? {
            Names.label(String(client.replacing("*", with: "").replacing(".", with: "-").trimmingSuffix("-")))
        }

        /// A JSON string, which is also valid YAML.
        private static func quoted(_ text: String) -> String {
            let encoder = JSONEncoder()
            encoder.outputFormatting = .withoutEscapingSlashes
            return (try? encoder.encode(text)).map { String(decoding: $0, as: UTF8.self) } ?? "\"\(PrintableText.clean(text))\""
        }

        /// The path as the service sees it: the units load this directory as credentials, under other names.
        private static func configured(_ path: String) -> String {
            let folder = "/etc/gotunnel/secrets/"
            let name = path.dropFirst(folder.count)
            return path.hasPrefix(folder) && !name.contains("/") ? "$CREDENTIALS_DIRECTORY/secret_\(name)" : path
        }
    }

    /// `gotunnelctl token list`.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List a controller's configured tokens, without their secrets.")

        @OptionGroup var source: ConfigSource
        @OptionGroup var output: Output

        private struct Row: Encodable {
            /// The id on the wire and in logs.
            var tokenId: String
            /// The id in the configuration.
            @OrNull var id: String?
            /// Empty: shared.
            var clients: [String]
            var strength: String
        }

        func run() throws {
            // Of the units' files, the server's is the last.
            guard let file = try ConfigSource.locate(source.config).last else { return }
            let configEnvironment = ConfigSource.configEnvironment(of: file)
            let settings = try SettingsLoader.loadServer(path: file, in: configEnvironment).settings
            let rows = try settings.tokens.map { entry in
                let secret = try entry.source.read(in: configEnvironment)
                let token = try Token(secret.reveal(), allowWeak: true)
                return Row(
                    tokenId: token.id, id: entry.id, clients: entry.clients.map(\.description), strength: strength(token))
            }
            if output.json {
                Console.write(try AdminJSON.encode(rows) + Array("\n".utf8))
                return
            }
            var table = Table([.init("TOKEN"), .init("ID"), .init("CLIENTS"), .init("STRENGTH")])
            for row in rows {
                table.add([
                    row.tokenId, row.id ?? "", row.clients.isEmpty ? "any (shared)" : row.clients.joined(separator: ", "),
                    row.strength,
                ])
            }
            show(table, empty: "no tokens")
        }

        private func strength(_ token: Token) -> String {
            switch token.strength {
            case .generated: "generated"
            case .hexDigits: "hex digits"
            case .weak: "WEAK"
            }
        }
    }
}

extension String {
    fileprivate func trimmingSuffix(_ character: Character) -> Substring {
        var rest = self[...]
        while rest.last == character { rest.removeLast() }
        return rest
    }
}
