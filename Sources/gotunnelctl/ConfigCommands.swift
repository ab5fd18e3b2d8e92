import ArgumentParser
import Foundation
import Identity
import Settings
import Support

/// Where a command finds the configuration file.
struct ConfigSource: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The configuration; by default $GOTUNNEL_CONFIG, ./config.yaml, or config.yaml or server.yaml in /etc/gotunnel.",
            valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"]))
    var config: String?

    static var configEnvironment: ConfigEnvironment { .current(environment: ProcessInfo.processInfo.environment) }

    /// The files to read: the one that a daemon would find, else those of the systemd units.
    static func locate(_ argument: String?) throws -> [String] {
        do {
            return [try ConfigLocator.locate(argument: argument, in: configEnvironment)]
        } catch {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: PackageLayout.directory)) ?? []
            let files = PackageLayout.configurations(among: names)
            guard !files.isEmpty else { throw error }
            return files
        }
    }

    /// This process's environment, plus what systemd sets for the service that reads `file`.
    static func configEnvironment(of file: String) -> ConfigEnvironment {
        PackageLayout.configEnvironment(of: URL(filePath: file).standardizedFileURL.path, from: configEnvironment)
    }
}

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
            Console.write(ConfigExamples.text(for: kind))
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
                try StateFile.write(Array(outcome.yaml.utf8), to: output, mode: 0o600)
            } else {
                Console.write(outcome.yaml)
            }
            for remark in outcome.remarks { Console.remark(remark) }
        }
    }
}
