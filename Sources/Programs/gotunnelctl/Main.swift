import ArgumentParser
import DaemonCommands
import Glibc
import Provisioning

@main
enum Main {
    /// gotunnelctl contains the code of both daemons anyway, so an installation has them as symbolic links to it.
    static func main() async {
        switch CommandLine.arguments.first?.split(separator: "/").last ?? "" {
        case let name where name.hasPrefix("gotunnel-server"): await GotunnelServerCommand.startDaemon()
        case let name where name.hasPrefix("gotunnel-client"): await GotunnelClientCommand.startDaemon()
        default: await self.control()
        }
    }

    private static func parse(_ typed: [String]) throws -> any ParsableCommand {
        var arguments: [String] = Connection.movingLeadingOptions(typed)
        if arguments.first == "ssh" { arguments = ["ssh"] + SSHArguments.markingLeadingOptions(Array(arguments.dropFirst())) }
        do { return try GotunnelCtl.parseAsRoot(arguments) } catch let error
            where GotunnelCtl.exitCode(for: error) == .validationFailure
        {
            throw UnknownSubcommand.failure(in: arguments) ?? Join.failure(ofInvitationIn: arguments)
                ?? self.failure(ofOutputOptionIn: arguments) ?? BackupCommand.failure(ofMissingFileIn: arguments) ?? error
        }
    }

    /// Returns advice if the command would work with `--json` in place of kubectl's `-o json`.
    private static func failure(ofOutputOptionIn arguments: [String]) -> Failure? {
        let corrected: String = arguments.joined(separator: "\n").replacing(/\n(-o|--output)[\n=]?json/, with: "\n--json")
        guard (try? GotunnelCtl.parseAsRoot(corrected.split(separator: "\n").map(String.init))) != nil,
            corrected.contains("--json")
        else { return nil }
        return Failure("there is no option for the output's format; for JSON, pass --json", exitCode: 64)
    }

    /// The argument parser throws a command's help as an error, and would print its usage line without wrapping it.
    private static func help(in error: any Error) -> String? {
        guard GotunnelCtl.exitCode(for: error) == .success else { return nil }
        let text: String = GotunnelCtl.fullMessage(for: error)
        return text.hasPrefix("OVERVIEW: ") ? text : nil
    }

    private static func control() async {
        // Exit quietly when the reader closes the pipe (`gotunnelctl streams | head`).
        signal(SIGPIPE, SIG_DFL)
        let arguments: [String] = Array(CommandLine.arguments.dropFirst())
        if arguments.allSatisfy(["--help", "-h", "help"].contains) {
            let isBrief: Bool = arguments.isEmpty && Console.isTerminal
            Console.write(isBrief ? GotunnelCtl.overview : GotunnelCtl.helpMessage() + "\n" + GotunnelCtl.helpFooter)
            Console.exitIfOutputFailed()
            return
        }
        do {
            var command = try self.parse(arguments)
            if command is any MachineCommand { Console.outliveTerminal() }
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            Console.exitIfOutputFailed()
        } catch {
            if Console.isTerminal, let help = self.help(in: error) {
                Console.write(help + "\n")
                return
            }
            guard let failure = Failure(error) ?? Failure(usage: error) else { GotunnelCtl.exit(withError: error) }
            Console.remark(failure.message)
            exit(failure.exitCode)
        }
    }
}
