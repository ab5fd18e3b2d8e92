import ClusterAPI
import Identity
import Settings
import Support
import TunnelWire

/// What new rules take away from the known workers. Pure.
struct PolicyChange {
    struct Worker {
        var name: String
        /// Unknown, and so empty, while it is offline.
        var exposures: [ExposureRecord] = []
        var isNode: Bool = false
        var hasNodeNetwork: Bool = false
    }

    let old: ServerRules
    let new: ServerRules

    /// One line for each kind of loss, with the workers that it affects.
    func warnings(for workers: [Worker]) -> [String] {
        var affected: [String: [String]] = [:]
        for worker in workers {
            for loss in self.losses(of: worker) { affected[loss, default: []].append(worker.name) }
        }
        return affected.map { "these workers \($0.key): \(PrintableText.list($0.value.sorted(), limit: 20))" }.sorted()
    }

    private func losses(of worker: Worker) -> [String] {
        if self.withdraws({ $0.policy.mayConnect(client: worker.name) }) { return ["are cut off"] }
        var losses: [String] = []
        for exposure in worker.exposures {
            let port: RequestedPort =
                switch exposure.port {
                case .none: .none
                case .assigned: .picked
                case .fixed(let number, _): .fixed(number)
                }
            if self.withdraws({ $0.access(to: exposure.name, port: port, bind: exposure.listener.bind, of: worker.name) }) {
                losses.append("lose the exposure \(exposure.name)")
            }
        }
        if worker.isNode, self.withdraws({ $0.policy.mayUse(service: ServiceSettings.apiserverName, client: worker.name) }) {
            losses.append("lose the apiserver")
        }
        func hasNodeNetwork(under rules: ServerRules) -> Bool {
            rules.claims.refusalOfNodeNetwork(for: worker.name, isMember: true) == nil
        }
        if worker.hasNodeNetwork, hasNodeNetwork(under: self.old), !hasNodeNetwork(under: self.new) {
            losses.append("lose the node network")
        }
        return losses
    }

    private func withdraws(_ decision: (ServerRules) -> AccessDecision) -> Bool {
        decision(self.old).isAllowed && !decision(self.new).isAllowed
    }
}
