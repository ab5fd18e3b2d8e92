import Foundation
import Settings

/// Keeps a chaos test from doing more to a running cluster than it can tolerate, or anything without consent.
package struct RunningGuard: Sendable {
    package let cluster: RunningCluster

    package init(_ cluster: RunningCluster) {
        self.cluster = cluster
    }

    // MARK: Consent

    package enum Consent: Sendable, Equatable {
        case given
        /// The reason, with a hint.
        case refused(String)
    }

    /// Asks the operator to confirm the announcement by naming the cluster.
    ///
    /// - Parameters:
    ///   - yes: the value of `--yes`: the cluster's name, for use without a terminal.
    ///   - isTerminal: whether the operator can be prompted.
    ///   - ask: shows a prompt and returns the answer; nil at the end of input.
    package func consent(yes: String?, isTerminal: Bool, ask: (String) -> String?) -> Consent {
        let name = self.cluster.name
        if let yes {
            return yes == name
                ? .given : .refused("--yes \(yes) is not the name of this cluster, which is \(name); nothing was done")
        }
        guard isTerminal else {
            return .refused("cannot ask for confirmation: standard input is not a terminal; pass --yes \(name) to proceed")
        }
        guard let answer = ask("Type the name of the cluster to proceed: ") else {
            return .refused("no answer; nothing was done")
        }
        return answer.trimmingCharacters(in: .whitespacesAndNewlines) == name
            ? .given : .refused("that is not \(name); nothing was done")
    }

    // MARK: Before the run

    /// The reasons to refuse a schedule as a whole.
    package func objections(to schedule: [ScheduledFault]) -> [String] {
        var objections: [String] = []
        for plan in Self.plans(of: schedule) {
            let fault = "line \(plan.line): \(plan.action.name) \(plan.who.name)"
            if let refusal = FaultCommands.refusal(of: plan.action) {
                objections.append("line \(plan.line): \(refusal)")
            } else if [.allServers, .everyone].contains(plan.who), self.cluster.servers.count > 1 {
                objections.append("\(fault): at most one server may be targeted at a time; write each server")
            } else if plan.who == .allClients, self.cluster.clients.count > 1 {
                objections.append("\(fault): at most one client may be targeted at a time; write each client")
            } else if [.anyApiserver, .eachApiserver, .allApiservers, .activeApiserver].contains(plan.who) {
                objections.append("\(fault): the apiservers of a running cluster are never targeted")
            } else if plan.who.roles == [.etcd] {
                objections.append("\(fault): the etcd of a running cluster is never targeted")
            } else if case .named(let name) = plan.who, !self.cluster.members.contains(where: { $0.name == name }) {
                objections.append("\(fault): \(self.cluster.name) has no such server or client")
            } else if self.needsClients(plan.who), self.cluster.clients.isEmpty {
                objections.append("\(fault): the cluster file names no clients")
            }
        }
        return objections
    }

    private func needsClients(_ target: Target) -> Bool {
        [.anyClient, .eachClient, .allClients, .active].contains(target)
    }

    /// The distinct plans of a schedule, in file order.
    static func plans(of schedule: [ScheduledFault]) -> [FaultPlan] {
        var plans: [FaultPlan] = []
        for fault in schedule where !plans.contains(fault.plan) { plans.append(fault.plan) }
        return plans.sorted { $0.line < $1.line }
    }

    /// What the operator is asked to confirm.
    package func announcement(of schedule: [ScheduledFault], title: String, lasting: Duration) -> [String] {
        var lines = ["This injects faults into the running cluster \(self.cluster.name): \(title)"]
        for member in self.cluster.members {
            lines.append("  \(member.role.rawValue) \(member.name): \(member.unit) on \(member.place)")
        }
        lines.append("Faults, one at a time, over about \(DurationText.format(lasting)):")
        for plan in Self.plans(of: schedule) {
            let count = schedule.count { $0.plan == plan }
            let far = plan.other.map { " from \($0.name)" } ?? ""
            let length = plan.lasts.map {
                $0.lowerBound == $0.upperBound
                    ? " for \(DurationText.format($0.upperBound))"
                    : " for \(DurationText.format($0.lowerBound)) to \(DurationText.format($0.upperBound))"
            }
            lines.append("  \(count) × \(plan.action.name) \(plan.who.name)\(far)\(length ?? "")")
        }
        lines.append("Each waits until all servers are ready and have a quorum. Ctrl-C undoes the active fault and stops.")
        return lines
    }

    // MARK: Before each fault

    /// Why a fault is unsafe for this cluster even when it is healthy; nil if it is safe.
    func refusal(of fault: ResolvedFault) -> String? {
        let servers = self.cluster.servers.map(\.name)
        let hit = fault.victims.filter(servers.contains).sorted()
        if hit.count > 1 { return "it would hit \(hit.count) servers at once" }
        // A restart or an upgrade hands its work over; any other fault leaves the remaining servers without this one.
        let isHandedOver = [.restart, .upgrade].contains(fault.action)
        if !hit.isEmpty, fault.action.makesUnavailable, !isHandedOver, (servers.count - 1) * 2 <= servers.count {
            return "without \(hit[0]) there would be no majority of \(servers.count) server\(servers.count == 1 ? "" : "s")"
        }
        return nil
    }
}
