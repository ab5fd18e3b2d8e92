import Foundation

/// Measured trials of a cluster of real processes.
package enum ClusterTrial: String, Sendable, CaseIterable {
    case leader, death, starved, port, split, registry

    package var title: String {
        switch self {
        case .leader: "the leader is killed"
        case .death: "a server is killed, or silently cut off"
        case .starved: "a server is stopped for a second; the machine is busy"
        case .port: "the server that holds a client is killed"
        case .split: "five servers fall into three and two"
        case .registry: "many registrations in a cluster of five"
        }
    }

    /// Whether there is nothing of it without network namespaces.
    package var needsRoot: Bool { self == .split }

    /// Runs the trial and judges it.
    /// - Parameters:
    ///   - programs: the folder with the programs.
    ///   - folder: where its logs go.
    ///   - say: told what happens, for people who watch.
    package func run(
        _ size: TrialSize, programs: String, folder: String, say: @escaping @Sendable (String) -> Void
    ) async throws -> TrialOutcome {
        let plan = ClusterStage.Plan(programs: programs, folder: folder)
        var outcome = TrialOutcome(name: self.rawValue, title: self.title, folder: folder)
        let began = ContinuousClock.now
        switch self {
        case .leader: try await LeaderTrial(kills: size.kills).run(plan, &outcome, say: say)
        case .death: try await DeathTrial(size).run(plan, &outcome, say: say)
        case .starved: try await StarvedTrial(stops: size.stops, busySeconds: size.busySeconds).run(plan, &outcome, say: say)
        case .port: try await PortTrial(times: size.ports).run(plan, &outcome, say: say)
        case .split: try await SplitTrial(seconds: size.splitSeconds).run(plan, &outcome, say: say)
        case .registry: try await RegistryTrial(size).run(plan, &outcome, say: say)
        }
        let took = (ContinuousClock.now - began).components
        outcome.seconds = Double(took.seconds) + (Double(took.attoseconds) / 1e17).rounded() / 10
        return outcome
    }
}
