import AdminModel
import Settings
import TunnelTransport
import TunnelWire

extension ExposureStatus {
    /// Healthy if the target is, and at least one connected server has not refused the exposure.
    init(_ entry: ExposureRegistry.Entry, servers: [String]) {
        let isRefused = servers.allSatisfy { entry.problems[$0] != nil }
        self.init(
            name: entry.settings.name, target: "\(entry.settings.target)", port: entry.port,
            healthy: entry.targetProblem == nil && !isRefused,
            reason: entry.problem ?? entry.targetProblem ?? (servers.isEmpty ? "no link to a server" : nil),
            isUDP: entry.listener.isUDP,
            bind: entry.settings.bind?.description)
        self.acceptedBy = servers.filter { entry.answered.contains($0) && entry.problems[$0] == nil }
        let problems: [PortProblem] = entry.problems.values.compactMap(PortProblem.init)
        let causes: [(PortProblem, Cause)] = [(.awaitsLeader, .awaitsPort), (.taken, .portTaken), (.diverted, .portDiverted)]
        self.cause = causes.first { problems.contains($0.0) }?.1
        self.listensOn = entry.addresses.isEmpty ? nil : entry.addresses
        self.refusedBy = servers.filter { entry.problems[$0] != nil }
    }
}
