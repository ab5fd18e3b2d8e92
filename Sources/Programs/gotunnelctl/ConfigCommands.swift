import ArgumentParser
import Foundation
import Settings
import StateFiles
import Support

extension ConfigExamples.Kind: ExpressibleByArgument {}

/// `gotunnelctl config`.
struct Config: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Check, show and migrate configuration files.",
        subcommands: [ConfigCheck.self, Example.self, Migrate.self])

    /// `gotunnelctl config example`.
    struct Example: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print a commented example configuration.")

        @Argument(help: "The kind of configuration.")
        var kind: ConfigExamples.Kind

        func run() {
            Console.write(verbatim: ConfigExamples.text(for: kind))
        }
    }

    /// `gotunnelctl config migrate`.
    struct Migrate: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Convert a configuration from the original gotunnel.",
            discussion: "The new file goes to standard output (it holds the token if the old one did), remarks to standard error."
        )

        @Argument(
            help: ArgumentHelp("The old configuration.", valueName: "file"), completion: .file(extensions: ["yaml", "yml"]))
        var file: String

        @Option(
            help: ArgumentHelp("Write the new file here, mode 0600; it must not exist.", valueName: "file"), completion: .file())
        var output: String?

        func run() throws {
            let text = try SettingsLoader.text(of: file, in: ConfigSource.configEnvironment)
            let outcome = try ConfigMigration.migrate(text: text, name: file, in: ConfigSource.configEnvironment)
            if let output {
                guard !FileManager.default.fileExists(atPath: output) else {
                    throw Failure("\(PrintableText.clean(output)) already exists; choose another name", exitCode: 64)
                }
                try StateFile.write(Array(outcome.yaml.utf8), toUserPath: output, mode: 0o600)
            } else {
                Console.write(verbatim: outcome.yaml)
            }
            for remark in outcome.remarks { Console.remark(remark) }
        }
    }
}
