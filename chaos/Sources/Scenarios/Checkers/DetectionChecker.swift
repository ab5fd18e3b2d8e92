import Support

/// Checks how fast the servers react to the loss of a peer, by the timestamps in their logs.
enum DetectionChecker {
    static func verdict(_ expectation: Expectation, _ timings: Timings) -> Verdict {
        guard timings.verdict != .inconclusive else { return .inconclusive(expectation, timings.summary) }
        return .of(expectation, holds: timings.verdict == .passed, timings.summary)
    }

    /// From each fault until another server says that it leads. One election in fifty may be split and need a second round.
    static func failover(within limit: Duration, _ run: RunAnalysis) -> Timings {
        let samples = run.history.faults.map { fault in
            self.sample(fault, run.history.claims.filter { !fault.victims.contains($0.server) }.map(\.t), limit, run)
        }
        return Timings("new leader", samples, limit: limit.inSeconds * 1_000, allowedMisses: max(1, samples.count / 50))
    }

    /// From each fault until the last of the other servers knows the new leader.
    static func leaderKnown(_ run: RunAnalysis) -> Timings {
        let samples = run.history.faults.compactMap { fault in
            let changes = run.history.leaderChanges.filter { $0.leader.map { !fault.victims.contains($0) } ?? false }
            return self.peers(of: fault, run)
                .map { peer in self.sample(fault, changes.filter { $0.server == peer }.map(\.t), .zero, run) }
                .max { $0.took ?? .infinity < $1.took ?? .infinity }
        }
        return Timings("known to all survivors", samples)
    }

    /// From each fault until a peer declares the server dead; one sample for each peer.
    static func deathDetected(within limit: Duration, _ run: RunAnalysis) -> Timings {
        let samples = run.history.faults.flatMap { fault in
            self.peers(of: fault, run).map { peer in
                let reports = run.history.deathReports.filter { $0.server == peer && $0.peer == fault.victims.first }
                return self.sample(fault, reports.map(\.t), limit, run)
            }
        }
        return Timings("detected after \(run.history.faults.first?.action ?? "a fault")", samples, limit: limit.inSeconds * 1_000)
    }

    /// Stricter than `false_deaths`, which excuses a report about a server that a fault has silenced.
    static func noDeaths(_ expectation: Expectation, _ run: RunAnalysis) -> Verdict {
        let reports = run.history.deathReports.filter { run.isWithinRun($0.t) }
        return .of(
            expectation, holds: reports.isEmpty, "\(reports.count) deaths declared",
            reports.map { "\(run.clock($0.t)) \($0.server) declared \($0.peer) dead" })
    }

    private static func peers(of fault: FaultRecord, _ run: RunAnalysis) -> [String] {
        run.servers.subtracting(fault.victims.prefix(1)).sorted()
    }

    /// The first of `events` between this fault and the next.
    private static func sample(_ fault: FaultRecord, _ events: [Double], _ limit: Duration, _ run: RunAnalysis) -> Timings.Sample
    {
        // Log timestamps are truncated to milliseconds: round up, so that no time is understated.
        let period = run.history.period(of: fault)
        let took = events.map { $0 + 0.001 }.filter(period.contains).min().map { $0 - fault.began }
        let end = fault.began + max(took ?? fault.over - fault.began, limit.inSeconds)
        let controls = (run.controls(.new) + run.controls(.get)).filter { $0.t <= end && $0.t + ($0.took ?? 0) >= fault.began }
        return Timings.Sample(took: took.map { $0 * 1_000 }, control: (controls.compactMap(\.took).max() ?? 0) * 1_000)
    }
}

extension History {
    /// From the start of a fault to the start of the next.
    func period(of fault: FaultRecord) -> Range<Double> {
        fault.began..<(self.faults.map(\.began).filter { $0 > fault.began }.min() ?? .infinity)
    }
}
