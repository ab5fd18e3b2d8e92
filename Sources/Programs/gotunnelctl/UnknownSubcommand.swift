import ArgumentParser
import Settings
import Support

/// Advice for a mistyped subcommand, which the argument parser reports only as an unexpected argument.
enum UnknownSubcommand {
    private typealias Command = any ParsableCommand.Type

    /// Nil if every subcommand exists, or if there is nothing to add to the parser's message.
    static func failure(in arguments: [String]) -> Failure? {
        var command: Command = GotunnelCtl.self
        var path: [String] = [command._commandName]
        for word in arguments {
            let subcommands: [Command] = command.configuration.subcommands
            guard !subcommands.isEmpty, !word.hasPrefix("-"), word != "help" else { return nil }
            guard let next = subcommands.first(where: { $0._commandName == word || $0.configuration.aliases.contains(word) })
            else {
                return self.advice(on: word, under: command, at: path).map {
                    Failure("unknown subcommand \(PrintableText.quoted(word)); \($0)", exitCode: 64)
                }
            }
            command = next
            path.append(word)
        }
        return nil
    }

    private static func advice(on word: String, under command: Command, at path: [String]) -> String? {
        let subcommands: [Command] = command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
        let names: [String] = subcommands.map { $0._commandName }
        let nested: [String] = subcommands.flatMap { group in
            group.configuration.subcommands.filter { $0._commandName == word }.map { _ in "\(group._commandName) \(word)" }
        }
        let begun: [String] = names.filter { word.count >= 3 && $0.hasPrefix(word.lowercased()) }
        let nearest: [String] = Spelling.nearest(to: word, among: names).map { [$0] } ?? []
        let prefix: String = path.joined(separator: " ")
        guard let meant = [nested, begun, nearest].first(where: { !$0.isEmpty }) else {
            return path.count > 1 ? "\(prefix) has \(names.joined(separator: ", "))" : nil
        }
        return "did you mean \(meant.map { "\(prefix) \($0)" }.joined(separator: " or "))?"
    }
}
