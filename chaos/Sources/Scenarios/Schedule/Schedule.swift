import Support

/// One occurrence of a `FaultPlan`.
package struct ScheduledFault: Sendable, Equatable {
    /// Its index in the schedule.
    package var number: Int
    package var plan: FaultPlan
    /// Relative to the end of the warm-up.
    package var at: Duration
    /// The time until it is undone; nil for a one-shot fault.
    package var lasts: Duration?
    /// A seeded random number that picks the victim.
    package var draw: UInt64
    /// The index of the plan in the scenario; each plan has its own round robin.
    package var planIndex: Int

    package init(number: Int, plan: FaultPlan, at: Duration, lasts: Duration?, draw: UInt64, planIndex: Int = 0) {
        self.number = number
        self.plan = plan
        self.planIndex = planIndex
        self.at = at
        self.lasts = lasts
        self.draw = draw
    }

    package var name: String { self.plan.action.name }
}

/// Expands the fault plans of a scenario. The same seed always gives the same schedule.
package enum Schedule {
    /// The most occurrences of one plan.
    private static let most = 10_000

    /// The faults in time order. A longer duration appends faults without moving any; one that could not end in time is omitted.
    package static func make(_ scenario: Scenario, duration: Duration, seed: UInt64) -> [ScheduledFault] {
        var all: [ScheduledFault] = []
        for (index, plan) in scenario.faults.enumerated() {
            // One generator per plan, so that adding a plan does not change the others.
            var rng = SeededGenerator(seed: seed &+ UInt64(index) &* 0xd134_2543_de82_ef95)
            all += self.times(plan, index, duration, &rng)
        }
        all.sort { ($0.at, $0.planIndex) < ($1.at, $1.planIndex) }
        for index in all.indices { all[index].number = index }
        return all
    }

    /// The faults with `times:`, in the order of their turns. Their `at` is the pause before each.
    package static func sequence(_ scenario: Scenario, seed: UInt64) -> [ScheduledFault] {
        var rng = SeededGenerator(seed: ~seed)
        var all: [(turn: Int, fault: ScheduledFault)] = []
        for (index, plan) in scenario.faults.enumerated() {
            guard case .sequence(let times, let pause) = plan.timing else { continue }
            for turn in 0..<times {
                let (at, lasts) = (self.draw(pause, &rng), plan.lasts.map { self.draw($0, &rng) })
                all.append(
                    (turn, ScheduledFault(number: 0, plan: plan, at: at, lasts: lasts, draw: rng.next(), planIndex: index)))
            }
        }
        return all.sorted { ($0.turn, $0.fault.planIndex) < ($1.turn, $1.fault.planIndex) }.map(\.fault)
    }

    private static func times(
        _ plan: FaultPlan, _ index: Int, _ duration: Duration, _ rng: inout SeededGenerator
    ) -> [ScheduledFault] {
        var faults: [ScheduledFault] = []
        func add(_ at: Duration) {
            let lasts = plan.lasts.map { self.draw($0, &rng) }
            let draw = rng.next()
            guard at + (lasts ?? .zero) <= duration else { return }
            faults.append(ScheduledFault(number: 0, plan: plan, at: at, lasts: lasts, draw: draw, planIndex: index))
        }
        switch plan.timing {
        case .sequence: break
        case .at(let time): add(time)
        case .every(let period, let first):
            var at = first
            while at <= duration, faults.count < self.most, period > .zero {
                add(at)
                at += period
            }
        case .random(let range):
            var at = self.draw(range, &rng)
            while at <= duration, faults.count < self.most {
                add(at)
                at += max(.milliseconds(1), self.draw(range, &rng))
            }
        }
        return faults
    }

    /// A whole number of milliseconds.
    private static func draw(_ range: ClosedRange<Duration>, _ rng: inout SeededGenerator) -> Duration {
        let (low, high) = (range.lowerBound.wholeMilliseconds, range.upperBound.wholeMilliseconds)
        return .milliseconds(Int64.random(in: low...max(low, high), using: &rng))
    }
}
