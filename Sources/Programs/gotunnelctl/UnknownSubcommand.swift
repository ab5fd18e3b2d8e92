import ArgumentParser
import Settings
import Support

/// Advice for a mistyped subcommand, which the argument parser reports only as an unexpected argument.
enum UnknownSubcommand {
    private typealias Command = any ParsableCommand.Type

    /// Nil if every subcommand exists.
    static func failure(in arguments: [String]) -> Failure? {
        var command: Command = GotunnelCtl.self
        var path: [String] = [command._commandName]
        for word in arguments {
            let subcommands: [Command] = command.configuration.subcommands
            guard !subcommands.isEmpty, !word.hasPrefix("-"), word != "help" else { return nil }
            guard let next = subcommands.first(where: { $0._commandName == word || $0.configuration.aliases.contains(word) })
            else {
                let advice: String = self.advice(on: word, under: command, at: path)
                return Failure("unknown subcommand \(PrintableText.quoted(word)); \(advice)", exitCode: 64)
            }
            command = next
            path.append(word)
        }
        return nil
    }

    /// Advice for a subcommand that comes from kubectl, kubeadm, tailscale or etcdctl.
    private static func counterpart(of word: String) -> String? {
        switch word {
        case "get", "ls", "node", "machines": "gotunnelctl nodes lists every machine"
        case "add": "gotunnelctl invite NAME adds a machine; see also service add and cluster add"
        case "list": "gotunnelctl nodes lists every machine; see also enrolment list, service list and token list"
        case "update": "install the new packages, which replace the running daemon; without packages, run gotunnelctl upgrade"
        case "describe", "whois": "gotunnelctl nodes NAME shows one machine"
        case "member", "members":
            "gotunnelctl nodes lists the controllers, invite --controller adds one, and remove NAME retires one"
        case "ip": "gotunnelctl status shows a worker's node address, and gotunnelctl nodes on a controller shows all"
        case "up", "login", "start":
            "gotunnelctl init or join sets a machine up; systemctl start gotunnel-server or gotunnel-client starts it again"
        case "down":
            "systemctl stop gotunnel-server or gotunnel-client disconnects this machine, and gotunnelctl leave does so for good"
        case "restart": "gotunnelctl upgrade restarts the daemon and keeps its connections"
        case "uninstall", "logout", "reset": "gotunnelctl leave undoes the setup of this machine; then remove the packages"
        case "delete", "rm": "gotunnelctl remove NAME retires a machine"
        case "logs", "log": "gotunnelctl events has the recent entries, and journalctl -u 'gotunnel-*' has all"
        case "snapshot": "gotunnelctl backup FILE saves the cluster, and gotunnelctl restore FILE brings it back"
        case "health", "endpoint", "netcheck", "alarm", "bugreport": "gotunnelctl doctor checks this machine and its paths"
        case "cluster-info": "gotunnelctl status shows this machine, and gotunnelctl nodes the cluster"
        case "move-leader": "gotunnelctl cluster transfer NAME moves the leadership"
        case "cordon", "uncordon": "gotunnelctl drain moves the workers off this controller, and gotunnelctl undrain ends that"
        case "port-forward", "serve", "funnel":
            "gotunnelctl expose offers a worker's port, and gotunnelctl forward reaches a controller's"
        case "exec": "gotunnelctl ssh NAME COMMAND runs a command on a worker"
        case "nc": "gotunnelctl connect NAME EXPOSURE connects to a worker's port"
        case "top", "web": "gotunnelctl dashboard serves a page with the traffic"
        case "completion": "gotunnelctl --generate-completion-script bash prints the script, also for zsh and fish"
        default: nil
        }
    }

    private static func advice(on word: String, under command: Command, at path: [String]) -> String {
        if path.count == 1, let counterpart = self.counterpart(of: word.lowercased()) { return counterpart }
        let subcommands: [Command] = command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
        let names: [String] = subcommands.map { $0._commandName }
        let nested: [String] = subcommands.flatMap { group in
            group.configuration.subcommands.filter { $0._commandName == word }.map { _ in "\(group._commandName) \(word)" }
        }
        let begun: [String] = names.filter { word.count >= 3 && $0.hasPrefix(word.lowercased()) }
        let nearest: [String] = Spelling.nearest(to: word, among: names).map { [$0] } ?? []
        let prefix: String = path.joined(separator: " ")
        guard let meant = [nested, begun, nearest].first(where: { !$0.isEmpty }) else {
            return path.count > 1 ? "\(prefix) has \(names.joined(separator: ", "))" : "see gotunnelctl --help"
        }
        return "did you mean \(meant.map { "\(prefix) \($0)" }.joined(separator: " or "))?"
    }
}
