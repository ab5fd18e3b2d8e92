import ArgumentParser

/// `Microbenchmarks`: what the sans-IO cores cost.
@main
struct Microbenchmarks: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "Microbenchmarks",
        abstract: "Measures the frame codec, the session and the registry without sockets.",
        subcommands: [TimesCommand.self, AllocationsCommand.self], defaultSubcommand: TimesCommand.self)
}
