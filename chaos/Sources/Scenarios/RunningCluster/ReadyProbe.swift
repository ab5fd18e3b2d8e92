import TestKit
import Workloads

/// The workload on a running cluster: requests at a fixed rate through the tunnel and, as the control, bypassing it.
final class ReadyProbe: Sendable {
    private let plan: ProbePlan
    private let who: String
    private let observations = MutexBox<[Observation]>([])
    private let tasks = MutexBox<[Task<Void, Never>]>([])

    /// - Parameter who: the observer's name for the requests through the tunnel.
    init(_ plan: ProbePlan, who: String) {
        self.plan = plan
        self.who = who
    }

    func start() throws {
        try self.start(self.plan.url, who: self.who)
        if let direct = self.plan.direct { try self.start(direct, who: Observation.control) }
    }

    /// Waits for the requests in flight.
    func stop() async {
        for task in self.tasks.with({ $0 }) { await task.cancelAndWait() }
    }

    func takeObservations() -> [Observation] {
        self.observations.with { observations in
            defer { observations = [] }
            return observations
        }
    }

    private func start(_ address: ProbeAddress, who: String) throws {
        let endpoint = try Endpoint(
            host: address.host.host.description, port: address.host.port, path: address.path, usesTLS: address.isEncrypted)
        let task = Task {
            await atFixedRate(every: self.plan.every) {
                let start = monotonicSeconds()
                let failure = await endpoint.get(timeout: self.plan.timeout)
                let observation = Observation(
                    t: start, who: who, kind: .new, http: "1.1", what: failure == nil ? .done : .failed,
                    took: monotonicSeconds() - start, why: failure)
                self.observations.with { $0.append(observation) }
            }
        }
        self.tasks.with { $0.append(task) }
    }
}
