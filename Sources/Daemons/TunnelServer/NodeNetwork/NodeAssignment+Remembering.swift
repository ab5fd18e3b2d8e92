import Addresses
import NodeNetwork
import Support
import TunnelWire

extension NodeAssignment {
    /// Adds what a server has known before. A new process knows neither the Nodes nor its peers at first, and may not live to learn
    /// them. Pure.
    /// - Parameter knownServers: the cluster's other servers, including those that are stopped.
    func remembering(_ earlier: NodeAssignment, _ input: NodeTable.Input, knownServers: Set<ServerName>) -> NodeAssignment {
        guard var controller = self.controller else { return self }
        var assignment: NodeAssignment = self
        if input.nodes == nil {
            assignment.nonWorkers = Set(self.nonWorkers + earlier.nonWorkers).sorted { $0.ipv4 ?? 0 < $1.ipv4 ?? 0 }
        }
        let absent: [IPAddress] = input.absentControllers(of: knownServers, earlier: earlier.controllers)
        assignment.controllers = assignment.nonWorkers.filter(Set(self.controllers + absent).contains)
        // A stopped neighbour may be back by the time it is needed.
        controller.fallbacks = (controller.fallbacks + earlier.fallbacks.filter(assignment.nonWorkers.contains))
            .withoutDuplicates()
        let aliases = Set(controller.peerAliases + (earlier.controller?.peerAliases ?? [])).subtracting(controller.fallbacks)
        controller.peerAliases = assignment.controllers.filter(aliases.contains)
        assignment.kind = .controller(controller)
        return assignment
    }
}
