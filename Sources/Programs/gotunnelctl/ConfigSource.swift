import AdminClient
import AdminModel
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

    /// The files to read: the one that a daemon would find, else those of the systemd units. Another program's `./config.yaml`
    /// does not count.
    static func locate(_ argument: String?) throws -> [String] {
        let environment = configEnvironment
        let local = ConfigLocator.defaults[0]
        let found = Result { try ConfigLocator.locate(argument: argument, in: environment) }
        let isNamed = argument != nil || !environment.environment[ConfigLocator.variable, default: ""].isEmpty
        if case .success(let path) = found, isNamed || path != local || !isForeign(path) { return [path] }
        if let path = ConfigLocator.defaults.dropFirst().first(where: environment.files.exists) { return [path] }
        // The directory is missing on a machine that has not been set up.
        let names = (try? FileManager.default.contentsOfDirectory(atPath: PackageLayout.directory)) ?? []
        let files = PackageLayout.configurations(among: names)
        guard files.isEmpty else { return files }
        throw SettingsError([
            Problem(
                file: try found.get(), line: nil, key: nil, message: "no configuration: ./\(local) seems to be another program's",
                hint: "set this machine up with gotunnelctl init or gotunnelctl join, or name the file to check it anyway")
        ])
    }

    /// The original gotunnel's units keep `config.yaml` in their working directory, where only the running daemon knows of it.
    /// This process then moves there too, because the file's relative paths and the default `state_dir` begin there.
    static func locateOrAskDaemon(_ argument: String?) async throws -> [String] {
        do { return try locate(argument) } catch let error as SettingsError where argument == nil {
            let admin = AdminClient(socket: Connection.defaultSocket(preferring: .server), timeout: .seconds(2))
            // Without a daemon that answers, the first error stands.
            guard let status = try? await admin.status(), case let path = status.config, configEnvironment.files.exists(path)
            else {
                throw error
            }
            // Only root and the daemon's user may follow that link.
            _ = ["/proc/\(status.process.pid)/cwd", URL(filePath: path).deletingLastPathComponent().path].first {
                FileManager.default.changeCurrentDirectoryPath($0)
            }
            return [path]
        }
    }

    /// A file with mistakes is still gotunnel's if it has one of the sections, and a key for credentials or servers.
    private static func isForeign(_ path: String) -> Bool {
        guard let text = try? SettingsLoader.text(of: path, in: configEnvironment),
            (try? SettingsLoader.check(path: path, in: configEnvironment, readsFiles: false)) == nil
        else { return false }
        return !text.contains(/(?m)^\W*(server|client)\W*:/)
            || !text.contains(/(tokens?(_file)?|server_addrs?|client_ca|state_dir)"? *:/)
    }

    /// This process's environment, plus what systemd sets for the service that reads `file`.
    static func configEnvironment(of file: String) -> ConfigEnvironment {
        PackageLayout.configEnvironment(of: URL(filePath: file).standardizedFileURL.path, from: configEnvironment)
    }
}
