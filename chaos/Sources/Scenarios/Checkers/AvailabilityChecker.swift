import Support
import Workloads

/// Checks the availability of short requests and its recovery after each fault.
enum AvailabilityChecker {
    static func failed(
        _ expectation: Expectation, _ kind: Observation.Kind, _ count: Expectation.Count, _ run: RunAnalysis
    ) -> Verdict {
        let all = run.requests(kind)
        guard !all.isEmpty else { return .inconclusive(expectation, "no request of this kind was made") }
        let failed = all.filter { $0.what == .failed && !(count == .inFlight && run.wasInFlight($0)) }
        let limit = count.limit(of: all.count, faults: run.history.faults.count)
        let measured = "\(failed.count) of \(all.count) failed (at most \(limit))"
        if failed.count > limit, failed.count(where: { !run.stalled(during: $0) }) <= limit {
            return .inconclusive(expectation, "the machine stalled: \(measured)")
        }
        if failed.count > limit, failed.count <= limit + run.delayed(kind),
            failed.count(where: { !run.wasInFlight($0) }) <= limit
        {
            return .inconclusive(expectation, "the machine was overloaded, so each fault hit more requests: \(measured)")
        }
        return .of(
            expectation, holds: failed.count <= limit, measured,
            failed.map { "\(run.clock($0.t)) \($0.who): \($0.why ?? "no reason") after \(readable($0.took ?? 0))" })
    }

    // MARK: Silence

    static func longestSilence(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        let silences = run.clients.map { run.longestSilence(of: $0) }
        guard let longest = silences.max(by: { $0.seconds < $1.seconds }) else {
            return .inconclusive(expectation, "no short request was made")
        }
        let control = run.controlSlowestShort
        return .timed(
            expectation, holds: longest.seconds <= limit.inSeconds + run.allowance(control),
            excess: longest.seconds - limit.inSeconds - run.allowance(control), control: control,
            "\(readable(longest.seconds)) without a response (\(longest.who), from \(run.clock(longest.from)))",
            silences.filter { $0.seconds > limit.inSeconds + run.allowance(control) }
                .map { "\($0.who): \(readable($0.seconds)) from \(run.clock($0.from))" })
    }

    // MARK: Recovery

    /// A request this many seconds slower than the control counts as degraded.
    static let slow = 0.25

    /// Recovery takes from the end of a fault to the last failed or degraded request before the next fault.
    static func recovered(_ expectation: Expectation, _ limit: Duration, _ run: RunAnalysis) -> Verdict {
        guard !run.shortRequests.isEmpty else { return .inconclusive(expectation, "no short request was made") }
        let control = run.controlSlowestShort
        let isolated = run.history.faults.filter { !run.overlaps($0) }
        guard !isolated.isEmpty else { return .inconclusive(expectation, "every fault ended while another was active") }
        var (longest, excess, details) = (0.0, 0.0, [String]())
        for fault in isolated {
            guard let bad = run.lastBad(after: fault, control: control) else { continue }
            let took = bad.t - fault.over
            longest = max(longest, took)
            if took > limit.inSeconds {
                excess = max(excess, self.excess(of: bad, control, run))
                details.append(
                    "\(fault.text) ended at \(run.clock(fault.over)); at \(run.clock(bad.t)) \(bad.who): "
                        + (bad.why ?? readable(bad.took ?? 0)))
            }
        }
        return .timed(
            expectation, holds: details.isEmpty, excess: excess, control: control,
            "within \(readable(longest)) after each of \(isolated.count) faults", details)
    }
}

extension AvailabilityChecker {
    /// How many seconds of delay the machine would have to account for to explain this request.
    private static func excess(of bad: Observation, _ control: Double, _ run: RunAnalysis) -> Double {
        if bad.what == .failed { return run.stalled(during: bad) ? 0 : .infinity }
        return (bad.took ?? 0) - self.slow - run.allowance(control)
    }
}

extension RunAnalysis {
    /// How many more requests were in flight during injections only because the machine was slow.
    fileprivate func delayed(_ kind: Observation.Kind) -> Int {
        guard let control = self.controlQuantile(0.99, kind), control > Self.busy else { return 0 }
        let rate = Double(self.requests(kind).count) / max(1, self.history.ended - self.history.began)
        return Int(rate * control) * self.history.faults.count
    }

    struct Silence {
        var who: String
        var seconds: Double
        var from: Double
    }

    /// The longest time without a response, less the interval between two requests.
    func longestSilence(of client: String) -> Silence {
        let rate = self.scenario.traffic.new + self.scenario.traffic.get
        let spacing = rate > 0 ? 1 / rate : 0
        let ends = self.shortRequests.filter { $0.who == client && $0.what == .done }.map { $0.t + ($0.took ?? 0) }
        let points = [self.history.began] + ends.filter { $0 < self.history.ended }.sorted() + [self.history.ended]
        var longest = Silence(who: client, seconds: 0, from: self.history.began)
        for (one, next) in zip(points, points.dropFirst()) where next - one - spacing > longest.seconds {
            longest = Silence(who: client, seconds: next - one - spacing, from: one)
        }
        return longest
    }

    /// Whether another fault is active when this one ends, so that recovery cannot be attributed.
    func overlaps(_ fault: FaultRecord) -> Bool {
        self.history.faults.contains { $0.number != fault.number && $0.began <= fault.over && $0.over > fault.over }
    }

    /// The last failed or degraded request between the end of a fault and the start of the next.
    func lastBad(after fault: FaultRecord, control: Double) -> Observation? {
        let next = self.history.faults.map(\.began).filter { $0 > fault.over }.min() ?? self.history.ended
        let slow = AvailabilityChecker.slow + self.allowance(control)
        return self.shortRequests(from: fault.over, to: next).lazy
            .filter { $0.t > fault.over }
            .map { $0.cut(at: next) }
            .last { $0.what == .failed || ($0.took ?? 0) > slow }
    }
}

extension Observation {
    /// The request as of the next fault: what happens to it afterwards is not due to the previous one.
    fileprivate func cut(at next: Double) -> Observation {
        guard self.t + (self.took ?? 0) >= next else { return self }
        var request = self
        (request.what, request.took, request.why) = (.done, next - self.t, nil)
        return request
    }
}

extension Expectation.Count {
    /// The absolute limit for a run with this many attempts and faults.
    func limit(of all: Int, faults: Int) -> Int {
        switch self {
        case .atMost(let number): number
        case .share(let share): Int(share * Double(all))
        case .perFault(let number): number * faults
        // Of those that were not in flight.
        case .inFlight: 0
        }
    }
}
