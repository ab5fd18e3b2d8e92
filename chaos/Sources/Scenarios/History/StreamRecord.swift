import AdminModel
import Workloads

/// One of the scenario's `streams`, from its start to its end. Times as in `Observation`.
package struct StreamRecord: Codable, Sendable, Equatable {
    /// The server that it went through; nil if it never opened.
    var server: String?
    var isBulk = false
    var opened: Double?
    /// Nil if it was still open at the end of the run.
    var ended: Double?
    var end: StreamResult.End
    /// Sent plus received and verified.
    var bytes: UInt64 = 0
    /// The longest time without a received byte.
    var longestGap = 0.0
    var error: String?
    /// How its data was damaged: lost, doubled, reordered, changed or unknown.
    var harm: String?

    var survived: Bool { self.end == .open || self.end == .finished }

    func isOpen(at t: Double) -> Bool { (self.opened ?? .infinity) < t && (self.ended ?? .infinity) >= t }
}

/// The longest gap on any stream of one generator that ended in the second before `t`.
package struct StallSample: Codable, Sendable, Equatable {
    var t: Double
    var seconds: Double
    var isBulk: Bool
}

/// What the admin API said about a process before and after a fault replaced it.
package struct HandoffRecord: Codable, Sendable, Equatable {
    var oldPid: Int32
    var newPid: Int32
    /// Whether the start time changed. The pid cannot tell: an upgrade keeps it.
    var isNewProcess: Bool
    /// Connections that the new process took over; nil if it started without a handoff.
    var carried: Int?
    /// Connections that the old process reset instead of handing them over.
    var lost = 0
    /// How long neither process served.
    var pause: Double?
    var openFds = 0
    var residentBytes = 0
}

extension HandoffRecord {
    init(before: ProcessStatus, after: ProcessStatus) {
        let isNewProcess = after.startedAt != before.startedAt
        let handoff = isNewProcess ? after.handoff : nil
        self.init(
            oldPid: before.pid, newPid: after.pid, isNewProcess: isNewProcess, carried: handoff?.carried,
            lost: handoff?.lost ?? 0,
            pause: handoff?.pauseSeconds, openFds: after.openFds, residentBytes: after.residentBytes)
    }
}

/// How often the clients dialed a second server for one connection, and what that cost the apiservers.
package struct HedgeRecord: Codable, Sendable, Equatable {
    var opens: Int
    var dialHedges: Int
    /// TCP connections that the apiservers' host accepted, as counted by its kernel.
    var accepted: Int
}

extension FaultRecord {
    /// Whether the fault hit `server` or the apiserver behind it. A fault that hits only clients affects the streams on all servers.
    func affects(_ server: String?) -> Bool {
        let servers = self.victims.filter { !$0.hasPrefix("worker-") }.map { $0.replacing("apiserver-", with: "controller-") }
        return servers.isEmpty || servers.contains { $0 == server }
    }
}
