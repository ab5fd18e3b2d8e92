import ArgumentParser
import Foundation
import NIOCore
import UnixSignals
import Workloads

/// `gotunnel-chaos apiserver`.
struct ApiserverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apiserver",
        abstract: "Runs a stand-in for kube-apiserver.",
        discussion: """
            Serves HTTP/2 and HTTP/1.1 over TLS, with a new certificate at each start.
            Every payload is a known pattern, and every byte received is verified.

            Prints `listening` once it is bound. Stops on SIGTERM and SIGINT.
            """)

    @Option(help: ArgumentHelp("Its name in responses and records.", valueName: "name"))
    var name: String

    @Option(help: ArgumentHelp("The listen address.", valueName: "ip:port"), transform: TrafficArguments.address)
    var listen: TrafficAddress

    @Option(help: ArgumentHelp("Appends observations to this file, as JSON Lines.", valueName: "file"))
    var output: String

    @Option(help: ArgumentHelp("Milliseconds between two events of a watch.", valueName: "number"))
    var interval = TrafficProfile().eventInterval

    @Option(help: ArgumentHelp("Also serves this StandInCluster (JSON), with its certificate.", valueName: "file"))
    var cluster: String?

    func validate() throws {
        guard (1...60_000).contains(interval) else { throw ValidationError("--interval \(interval): give 1 to 60000") }
    }

    func run() async throws {
        OpenFiles.raiseLimit()
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let recorder = try Recorder(path: output, who: name)
        let apiserver = try await StandInApiserver(
            listen: listen.socket, interval: .milliseconds(Int64(interval)), recorder: recorder, cluster: try readCluster())
        TrafficOutput.line("listening")
        for await _ in signals { break }
        try await apiserver.stop()
        recorder.finish()
    }

    private func readCluster() throws -> StandInCluster? {
        guard let cluster else { return nil }
        guard let data = FileManager.default.contents(atPath: cluster) else {
            throw ValidationError("--cluster \(cluster): no such file")
        }
        guard let decoded = try? JSONDecoder().decode(StandInCluster.self, from: data) else {
            throw ValidationError("--cluster \(cluster): not a valid cluster")
        }
        return decoded
    }
}
