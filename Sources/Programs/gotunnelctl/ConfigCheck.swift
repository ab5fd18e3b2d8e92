import ArgumentParser
import Doctor
import Foundation
import Settings
import Support

/// `gotunnelctl config check`.
struct ConfigCheck: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Validate a configuration and report its problems.",
        discussion: "Exits 78 if it is invalid. As root, it also reads a service's files as the service's user.")

    @Argument(
        help: ArgumentHelp(
            "The configuration; by default $GOTUNNEL_CONFIG, ./config.yaml, /etc/gotunnel/config.yaml, "
                + "or else the files of the systemd units.", valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"]))
    var file: String?

    @Flag(help: "Do not check the files and addresses that it names, as for another machine's file.")
    var withoutFiles = false

    func run() async throws {
        var results: [Bool] = []
        for path in try ConfigSource.locate(file) { results.append(await check(path)) }
        if results.contains(false) { throw ExitCode(78) }
    }

    /// The service cannot start on a file that only root can read, and systemd does not try again.
    private func problemsOfService(_ file: String, in environment: ConfigEnvironment) async -> [String] {
        let isRootsShell: Bool = environment.userID == 0 && environment.environment["CREDENTIALS_DIRECTORY"] == nil
        guard isRootsShell, !withoutFiles, let state = environment.environment["STATE_DIRECTORY"],
            case let path = URL(filePath: file).standardizedFileURL.path,
            let user = await ServiceUser.reading(path, stateDirectory: state)
        else { return [] }
        return user.problems(loading: path, in: environment)
    }

    private func check(_ file: String) async -> Bool {
        let environment: ConfigEnvironment = ConfigSource.configEnvironment(of: file)
        let result = ConfigurationCheck(path: file, in: environment, readsFiles: !withoutFiles)
        let problems: [String] = result.problems.isEmpty ? await problemsOfService(file, in: environment) : result.problems
        for line in result.notices + problems { Console.remark(line) }
        guard problems.isEmpty, let settings = result.settings else { return false }
        let parts = [settings.server == nil ? nil : "server", settings.client == nil ? nil : "client"].compactMap(\.self)
        Console.write("\(PrintableText.clean(file)): valid (\(parts.joined(separator: " and ")))\n")
        return true
    }
}
