import ArgumentParser
import Doctor
import Settings
import Support

/// `gotunnelctl config check`.
struct ConfigCheck: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Validate a configuration and report its problems.",
        discussion: "Exits 78 if it is invalid.")

    @Argument(
        help: ArgumentHelp(
            "The configuration; by default $GOTUNNEL_CONFIG, ./config.yaml, /etc/gotunnel/config.yaml, "
                + "or else the files of the systemd units.", valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"]))
    var file: String?

    @Flag(help: "Do not check the files and addresses that it names, as for another machine's file.")
    var withoutFiles = false

    func run() throws {
        let results = try ConfigSource.locate(file).map(check)
        if results.contains(false) { throw ExitCode(78) }
    }

    private func check(_ file: String) -> Bool {
        let result = ConfigurationCheck(path: file, in: ConfigSource.configEnvironment(of: file), readsFiles: !withoutFiles)
        for line in result.notices + result.problems { Console.remark(line) }
        guard result.problems.isEmpty, let settings = result.settings else { return false }
        let parts = [settings.server == nil ? nil : "server", settings.client == nil ? nil : "client"].compactMap(\.self)
        Console.write("\(PrintableText.clean(file)): valid (\(parts.joined(separator: " and ")))\n")
        return true
    }
}
