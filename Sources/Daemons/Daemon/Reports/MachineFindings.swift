import AdminModel
import TunnelTransport
import TunnelWire

/// What either daemon can find wrong with its machine, without probing anything.
package enum MachineFindings {
    /// - Parameter network: as the device knows it; nil without one.
    package static func current(
        network: NodeNetworkStatus?, budget: MemoryBudget, certificates: CertificateWatch
    ) -> [DaemonReport.Finding] {
        var risks: [ResourceRisk] = [ResourceRisk.ofMemory(held: budget.held, budget: budget.limit)].compactMap(\.self)
        risks += SocketBuffer.limitingSysctls.map(ResourceRisk.socketBuffer)
        // The network's come last, because a port scan makes any number of them.
        return certificates.findings + risks.map(\.finding) + (network.map(Self.findings) ?? [])
    }

    static func findings(in network: NodeNetworkStatus) -> [DaemonReport.Finding] {
        guard network.state != .refused else { return [.init(NodeNetworkStatus.subject, network.reason ?? "")] }
        // What is not carried waits for another machine, which reports that itself. And a stranger who knocks must not be able to
        // mark a machine as unhealthy. The servers know of a trial themselves, and sooner.
        let causedByOthers: [NodeNetworkProblem.Kind] = [.notCarried, .refusedNeighbours, .refusedStrangers, .onTrial]
        return network.problems.filter { !causedByOthers.contains($0.kind) }.map { .init($0.subject, $0.message) }
    }
}

extension DaemonReport.Finding {
    package init(_ risk: ReportedFinding.Risk, _ message: String) { self.init(risk.rawValue, message) }

    package init(losing percentage: Int, from sender: String, to receiver: String) {
        self.init(
            ReportedFinding.line,
            "loses about \(percentage) % of the packets from \(sender) to \(receiver); look at the Wi-Fi, cables, routers and "
                + "providers between them")
    }

    package var risk: ReportedFinding.Risk? { ReportedFinding.Risk(rawValue: self.subject) }
}

extension [DaemonReport.Finding] {
    /// Nil if there are none.
    package var rows: [ReportedFinding]? {
        self.isEmpty ? nil : self.map { ReportedFinding(subject: $0.subject.isEmpty ? nil : $0.subject, message: $0.message) }
    }
}
