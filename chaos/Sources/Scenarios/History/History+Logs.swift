import Foundation
import TestKit

extension History {
    private static let maxErrorLength = 400
    private static let maxErrorsPerProcess = 50
    /// Output of libraries that says nothing about gotunnel.
    private static let ignoredOutput = ["Failed to set thread priority"]

    mutating func addLogs(of deployment: Deployment) {
        let clockOffset = monotonicSeconds() - Date.now.timeIntervalSince1970
        for id in deployment.topology.ids { self.addLog(deployment.log(of: id), of: id, clockOffset: clockOffset) }
    }

    /// Extracts the leader claims, death reports and errors from a process's JSON log.
    ///
    /// - Parameter clockOffset: CLOCK_MONOTONIC minus Unix time, in seconds.
    mutating func addLog(_ text: String, of process: String, clockOffset: Double) {
        var errors: [Substring] = []
        for line in text.split(separator: "\n") where !Self.ignoredOutput.contains(where: { line.contains($0) }) {
            guard let entry = LogEntry(line: line) else {
                errors.append(line)
                continue
            }
            let t = entry.time / 1_000 + clockOffset
            if entry.isNewLeader, let term = entry.fields["term"].flatMap({ UInt64($0) }) {
                self.claims.append(LeaderClaim(t: t, server: process, term: term))
            }
            if entry.isLeaderChange {
                let leader = entry.fields["leader"].flatMap { $0 == "none" ? nil : $0 }
                self.leaderChanges.append(LeaderChange(t: t, server: process, leader: leader))
            }
            if let peer = entry.suspected { self.suspicions.append(DeathReport(t: t, server: process, peer: peer)) }
            if let peer = entry.dead { self.deathReports.append(DeathReport(t: t, server: process, peer: peer)) }
            if ["error", "critical"].contains(entry.fields["level"]) { errors.append(line) }
        }
        self.logErrors += errors.prefix(Self.maxErrorsPerProcess).map {
            LogError(process: process, line: String($0.prefix(Self.maxErrorLength)))
        }
        self.claims.sort { $0.t < $1.t }
        self.deathReports.sort { $0.t < $1.t }
    }
}
