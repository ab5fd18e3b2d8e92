import Support

/// Runs whole clusters from seeds.
package enum Simulation {
    /// One run: injects faults for the planned duration, heals them, and requires convergence.
    package static func run(_ plan: SimulationPlan) -> SimulationReport {
        var world = World(plan)
        world.run(until: plan.duration.wholeNanoseconds)
        var convergence: Int64?
        if world.violations.isEmpty { convergence = world.converge() }
        return SimulationReport(
            seed: plan.seed, nodes: world.places.count, simulated: .nanoseconds(world.now), events: world.events,
            digest: world.digest.value, coverage: world.coverage, violations: world.violations,
            converged: convergence.map { .nanoseconds($0) }, trace: world.trace?.lines ?? [])
    }

    /// Runs many seeds, `lanes` at a time. `report` gets each result as it arrives, and returns false to stop.
    package static func run(
        seeds: ClosedRange<UInt64>, lanes: Int, plan: @escaping @Sendable (UInt64) -> SimulationPlan,
        report: @escaping (SimulationReport) -> Bool
    ) async {
        await withTaskGroup(of: SimulationReport.self) { group in
            var next = seeds.makeIterator()
            for _ in 0..<max(1, lanes) {
                if let seed = next.next() { group.addTask { Simulation.run(plan(seed)) } }
            }
            var continues = true
            while let result = await group.next() {
                if !report(result) { continues = false }
                if continues, let seed = next.next() { group.addTask { Simulation.run(plan(seed)) } }
            }
        }
    }
}

/// The result of one run.
package struct SimulationReport: Sendable {
    package var seed: UInt64
    package var nodes: Int
    package var simulated: Duration
    package var events: UInt64
    /// A hash of all events; the same seed gives the same value.
    package var digest: UInt64
    package var coverage: Coverage
    package var violations: [Violation]
    /// The time from healing to convergence; nil if the servers did not converge or the run ended earlier.
    package var converged: Duration?
    /// The last lines of the trace, if the plan asked for one.
    package var trace: [String]
}
