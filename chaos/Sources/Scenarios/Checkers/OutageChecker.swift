import Support
import TestKit

/// Checks what waits while etcd is out of reach, and that the servers say so.
enum OutageChecker {
    static func newPorts(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let history = run.history
        let requests = history.portRequests.filter { $0.t + limit.inSeconds <= history.ended }
        let duringFaults = requests.count { request in history.faults.contains { $0.isInEffect(at: request.t) } }
        guard duringFaults > 0 else { return .inconclusive(expectation, "no port was requested during a fault") }
        let outages = history.faults.filter(\.endsEtcdQuorum)
        var (slowest, details) = (0.0, [String]())
        for request in requests {
            let label = "\(run.clock(request.t)) \(request.exposure)"
            let assigned = history.views.first { $0.servers.contains { $0.ports[request.exposure] != nil } }?.t
            // An outage that begins while the request may still be under way restarts its clock as well.
            let outage = outages.first { $0.over > request.t && $0.there < request.t + limit.inSeconds }
            slowest = max(slowest, (assigned ?? history.ended) - (outage?.over ?? request.t))
            if assigned == nil { details.append("\(label) never got a port") }
            guard let outage, outage.isInEffect(at: request.t) else { continue }
            details += self.problems(of: request, during: outage, limit, run).map { "\(label) \($0)" }
        }
        let measured = "\(requests.count) requested, \(duringFaults) of them during faults; the slowest took \(readable(slowest))"
        guard details.isEmpty else { return .of(expectation, holds: false, measured, details) }
        return .timed(
            expectation, holds: slowest <= limit.inSeconds, excess: slowest - limit.inSeconds, control: run.controlSlowestShort,
            measured)
    }

    /// Without a quorum, a request must stay unanswered, and a server must give the reason.
    private static func problems(
        of request: PortRequestRecord, during outage: FaultRecord, _ limit: Duration, _ run: RunAnalysis
    ) -> [String] {
        let views = run.history.views.filter { $0.t > request.t && outage.isInEffect(at: $0.t) }
        let servers = views.flatMap(\.servers)
        if servers.contains(where: { $0.ports[request.exposure] != nil }) { return ["got a port while etcd had no quorum"] }
        guard let last = views.last, last.t - request.t > limit.inSeconds else { return [] }
        return servers.contains { $0.pendingPorts?[request.exposure] != nil } ? [] : ["waited, and no server said why"]
    }

    static func reported(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        var (checked, details) = (0, [String]())
        var example: String?
        for view in run.history.views where run.isWithinRun(view.t) {
            for server in view.servers {
                guard let isOut = self.isOutage(for: server.name, at: view.t, limit, run) else { continue }
                if isOut { (checked, example) = (checked + 1, server.etcdProblem ?? example) }
                guard isOut != (server.etcdProblem != nil) else { continue }
                details.append("\(run.clock(view.t)) \(server.name) reports \(server.etcdProblem ?? "no problem")")
            }
        }
        guard checked > 0 else { return .inconclusive(expectation, "no outage lasted that long") }
        let measured = "\(checked) statuses during outages, \(details.count) wrong"
        return .of(
            expectation, holds: details.isEmpty, measured + (example.map { ": \(PrintableText.clean($0))" } ?? ""), details)
    }

    /// Whether a server must report an outage at `t`; nil while it may or may not, within `limit` of a change.
    private static func isOutage(for server: String, at t: Double, _ limit: Duration, _ run: RunAnalysis) -> Bool? {
        let recent = run.history.faults.filter { $0.began <= t && t < $0.over + limit.inSeconds }
        let relevant = recent.filter { $0.victims.contains { $0 == server || EtcdLayout.memberIDs.contains($0) } }
        if relevant.isEmpty { return false }
        let outages = relevant.filter { $0.endsEtcdQuorum || $0.action == FaultAction.cutFromEtcd.name }
        return outages.contains { $0.isInEffect(at: t) && $0.isInEffect(at: t - limit.inSeconds) } ? true : nil
    }
}

extension FaultRecord {
    fileprivate var endsEtcdQuorum: Bool {
        self.silencesVictims && self.victims.count(where: EtcdLayout.memberIDs.contains) * 2 > EtcdLayout.memberIDs.count
    }

    fileprivate func isInEffect(at t: Double) -> Bool { self.there <= t && t < self.undoing ?? self.there }
}
