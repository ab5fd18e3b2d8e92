import ArgumentParser
import Foundation
import Settings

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
