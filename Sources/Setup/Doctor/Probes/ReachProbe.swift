import Addresses
import AdminModel
import Kubernetes
import PacketTrace

/// One connection that Kubernetes needs, and what became of it.
struct Reach: Sendable, Equatable {
    enum Purpose: Sendable, Equatable {
        case lanHost
        /// This controller's apiserver or kubelet.
        case controller
        /// A pod on that Node, which has answered this controller.
        case pod(node: String)
    }

    var purpose: Purpose
    /// A worker; nil for this machine.
    var sender: String?
    var target: HostPort
    /// The machine at the target, by its name or address.
    var receiver: String?
    var outcome = Probe.Outcome(.untried)

    var isForPod: Bool { if case .pod = self.purpose { true } else { false } }
}

/// Tries the paths that do not begin at this controller, by asking the workers, and the LAN hosts from both ends.
struct ReachProbe: Sendable {
    let lanHosts: [NodeNetworkStatus.LANHost]
    let timeout: Duration

    private static let lanTargetLimit: Int = 32
    /// With the others, they fit into one inquiry.
    private static let otherNodeLimit: Int = 24

    /// Only single addresses can be tried, each at the first port of each of its ranges.
    var lanTargets: [HostPort] {
        let targets: [HostPort] = self.lanHosts.filter(\.routed).flatMap { host -> [HostPort] in
            guard let range = CIDR(host.range), range == CIDR(range.network) else { return [] }
            return host.ports.compactMap { HostPort(host: .address(range.network), port: $0.lowerBound) }
        }
        return Array(targets.prefix(Self.lanTargetLimit))
    }

    func fromHere() async -> [Reach] {
        await self.lanTargets.concurrentMap { target in
            var reach = Reach(purpose: .lanHost, target: target)
            if let probe = Probe(.tcp, to: target) { reach.outcome = await ProbeSender(timeout: self.timeout).send(probe) }
            return reach
        }
    }

    /// Each worker tries this controller, the LAN hosts and a pod on the next worker, so the work is linear. The workers
    /// share the Nodes without a daemon among them, because nothing else shows whether their firewalls admit a worker's overlay.
    /// - Parameter own: the ports of this controller that workers need.
    func plan(for nodes: [NodeHealth], own: [HostPort]) -> [[Reach]] {
        let workers: [NodeHealth] = nodes.filter { $0.route?.worker != nil && !NodeHealthDiagnosis.isOutOfReach($0) }
        let withPods: [NodeHealth] = workers.filter { $0.reachedPod != nil }
        let lanTargets: [HostPort] = self.lanTargets
        // How many of those this worker and the ones before it are.
        var passed: Int = 0
        let others: [NodeHealth] = nodes.filter { $0.agent == .withoutDaemon }
        return workers.enumerated().map { index, worker in
            let sender: String? = worker.route?.worker
            var reaches: [Reach] = own.map {
                Reach(purpose: .controller, sender: sender, target: $0, receiver: $0.address?.description)
            }
            reaches += lanTargets.map { Reach(purpose: .lanHost, sender: sender, target: $0) }
            if worker.reachedPod != nil { passed += 1 }
            if let next = withPods.dropFirst(passed).first ?? withPods.first, next.node.name != worker.node.name,
                let pod = next.reachedPod
            {
                reaches.append(
                    Reach(purpose: .pod(node: next.node.name), sender: sender, target: pod, receiver: next.route?.worker))
            }
            for other in stride(from: index, to: others.count, by: workers.count).prefix(Self.otherNodeLimit).map({ others[$0] })
            {
                guard let pod = other.reachedPod else { continue }
                reaches.append(Reach(purpose: .pod(node: other.node.name), sender: sender, target: pod))
            }
            return reaches
        }
    }

    func fromWorkers(_ plan: [[Reach]], of fleet: Fleet) async -> [Reach] {
        let deadline: ContinuousClock.Instant = .now + self.timeout * 12
        let tried: [[Reach]] = await plan.concurrentMap(width: 32) { reaches in
            guard var first = reaches.first, let sender = first.sender else { return [] }
            guard .now < deadline else {
                first.outcome = Probe.Outcome(.untried, "time ran out")
                return [first]
            }
            let probes: [Probe] = reaches.compactMap { Probe(.tcp, to: $0.target) }
            return zip(reaches, await fleet.send(probes, from: sender, waiting: self.timeout)).map { reach, outcome in
                var reach: Reach = reach
                reach.outcome = outcome
                return reach
            }
        }
        return Array(tried.joined())
    }
}
