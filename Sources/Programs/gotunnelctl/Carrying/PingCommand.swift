import AdminModel
import ArgumentParser
import Support

/// `gotunnelctl ping`.
struct Ping: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Measure the round trip to a worker, or from one to its servers.",
        discussion: "Sends three probes on each path through the tunnel. Exits 69 if none is answered.")

    @Argument(help: "The worker's name. From another worker, it needs the node network.", completion: .workers)
    var worker: String?

    @OptionGroup var connection: Connection
    @OptionGroup var output: Output

    func run() async throws {
        let admin = connection.client(preferring: worker == nil ? .client : .server)
        var all: [PingProbe] = []
        for round in 0..<3 {
            if round > 0 { try await Task.sleep(for: .milliseconds(200)) }
            let probes = try await admin.ping(worker: worker)
            all += probes
            for probe in probes where !output.json {
                let path: String = probe.path.joined(separator: " > ") + (probe.family.map { " by \($0)" } ?? "")
                let line = "\(path): \(probe.reason ?? HumanText.roundTrip(probe.rttSeconds))"
                let note: String =
                    probe.relayReason.map { " (not direct: \($0))" } ?? probe.address.map { " (at \($0): \(probe.choice ?? ""))" }
                    ?? ""
                Console.write(PrintableText.clean(line + note, limit: 1_000) + "\n")
            }
        }
        if output.json { try Console.write(json: all) }
        guard all.contains(where: { $0.reason == nil }) else {
            throw Failure("no probe was answered; run gotunnelctl doctor on both ends", exitCode: 69)
        }
    }
}
