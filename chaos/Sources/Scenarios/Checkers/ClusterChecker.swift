import Support
import Workloads

/// Checks the state that the servers report.
enum ClusterChecker {
    /// The longest polling interval, in seconds: the resolution of `leaderless`.
    private static let resolution = 0.5

    static func leaderless(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let views = run.history.views.filter { $0.t >= run.history.began && $0.t <= run.history.ended }
        guard views.count > 1, run.scenario.topology.servers > 1 else {
            return .inconclusive(expectation, "no cluster status was recorded")
        }
        var (longest, since, lastLed) = (0.0, run.history.began, run.history.began)
        for view in views {
            guard let leader = view.leader, !run.isUnavailable(leader, at: view.t) else { continue }
            if view.t - lastLed > longest { (longest, since) = (view.t - lastLed, lastLed) }
            lastLed = view.t
        }
        if run.history.ended - lastLed > longest { (longest, since) = (run.history.ended - lastLed, lastLed) }
        return .timed(
            expectation, holds: longest <= limit.inSeconds + Self.resolution, excess: longest - limit.inSeconds - Self.resolution,
            control: run.controlSlowestShort,
            "\(readable(longest)) between two polls that found a leader (resolution \(readable(Self.resolution)))",
            longest > limit.inSeconds + Self.resolution ? ["starting at \(run.clock(since))"] : [])
    }

    static func portsKept(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        var ports: [String: Int] = [:]
        // Across servers and time: no run is long enough for a port to be reclaimed.
        var holders: [Int: String] = [:]
        var details: [String] = []
        for view in run.history.views where view.t >= run.history.began {
            for server in view.servers {
                for (exposure, port) in server.ports.sorted(by: { $0.key < $1.key }) {
                    if let before = ports[exposure], before != port {
                        details.append("\(run.clock(view.t)) \(exposure): \(before) became \(port) on \(server.name)")
                    }
                    if let holder = holders[port], holder != exposure {
                        details.append(
                            "\(run.clock(view.t)) \(port) is assigned to both \(holder) and \(exposure) on \(server.name)")
                    }
                    ports[exposure] = port
                    holders[port] = exposure
                }
            }
        }
        guard !ports.isEmpty else { return .inconclusive(expectation, "no port was mapped") }
        return .of(expectation, holds: details.isEmpty, "\(ports.count) ports, \(details.count) changes", details)
    }

    static func agreement(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        guard let after = run.history.agreement.after else {
            let differences = run.history.agreement.differences
            guard !differences.isEmpty else { return .inconclusive(expectation, "it was not checked") }
            return .of(expectation, holds: false, "never", differences)
        }
        return .timed(
            expectation, holds: after <= limit.inSeconds, excess: after - limit.inSeconds, control: run.controlSlowestShort,
            "after \(readable(after))")
    }

    static func oneLeaderPerTerm(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        guard !run.history.views.isEmpty else { return .inconclusive(expectation, "no cluster status was recorded") }
        var leaders: [UInt64: Set<String>] = [:]
        for claim in run.history.claims { leaders[claim.term, default: []].insert(claim.server) }
        for view in run.history.views {
            for server in view.servers where server.role == "leader" { leaders[server.term, default: []].insert(server.name) }
        }
        let doubled = leaders.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }
        return .of(
            expectation, holds: doubled.isEmpty, "\(leaders.count) terms had a leader, \(doubled.count) had two",
            doubled.map { "term \($0.key): \($0.value.sorted().joined(separator: ", "))" })
    }
}

extension RunAnalysis {
    /// Whether a process was down, unresponsive or isolated at `t`, in which case its last reported status is stale.
    func isUnavailable(_ name: String, at t: Double) -> Bool {
        let isFaulted = self.history.faults.contains { fault in
            (fault.silencesVictims && fault.victims.contains(name) || self.isIsolated(name, by: fault))
                && t >= fault.there && t <= fault.ended ?? self.history.healed
        }
        let lives = self.history.lives.filter { $0.name == name }
        return isFaulted || !lives.isEmpty && !lives.contains { $0.started <= t && t < $0.ended ?? .infinity }
    }

    /// A server cut off from all its peers may still believe that it leads.
    private func isIsolated(_ name: String, by fault: FaultRecord) -> Bool {
        guard fault.action == "cut", fault.victims.contains(name), !fault.others.contains(name) else { return false }
        return self.servers.subtracting(fault.others) == [name]
    }
}
