import ArgumentParser
import Simulation

/// `gotunnel-chaos simulate` alone. The mutants need an optimised build of their own, and this one leaves out TLS and HTTP.
@main
struct Simulator: AsyncParsableCommand {
    static let configuration = CommandConfiguration(subcommands: [SimulateCommand.self])
}
