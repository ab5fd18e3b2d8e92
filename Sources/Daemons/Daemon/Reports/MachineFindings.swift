import AdminModel
import TunnelTransport
import TunnelWire

/// What either daemon can find wrong with its machine, without probing anything.
package enum MachineFindings {
    /// - Parameter routes: this machine's own. One that is offline waits for another machine, which reports that itself.
    package static func current(
        routes: [RouteRow], budget: MemoryBudget, certificates: CertificateWatch
    ) -> [DaemonReport.Finding] {
        var findings: [DaemonReport.Finding] = certificates.findings
        if budget.pressure != .none {
            findings.append(.init("memory_budget", "is nearly exhausted, so new streams are refused; raise it"))
        }
        findings += SocketBuffer.limitingSysctls.map {
            .init($0, "has limited a link's throughput in the last hour; raise its maximum to 67108864")
        }
        // A stranger who knocks must not be able to mark a machine as unhealthy.
        let own: [RouteRow] = routes.filter { row in
            let isAboutStrangers: Bool = row.state == .refused && (row.via == .interface || row.via == .outside)
            return row.state != .offline && !isAboutStrangers
        }
        // Last, because a port scan makes any number of them.
        return findings + own.compactMap { row in row.reason.map { .init(row.destination, $0) } }
    }
}

extension DaemonReport.Finding {
    package init(_ risk: ReportedFinding.Risk, _ message: String) { self.init(risk.rawValue, message) }

    package var risk: ReportedFinding.Risk? { ReportedFinding.Risk(rawValue: self.subject) }
}

extension [DaemonReport.Finding] {
    /// Nil if there are none.
    package var rows: [ReportedFinding]? {
        self.isEmpty ? nil : self.map { ReportedFinding(subject: $0.subject.isEmpty ? nil : $0.subject, message: $0.message) }
    }
}
