import Logging
import Settings
import TunnelTransport
import TunnelWire

extension ServerLoop {
    /// Resets the connections that a failed target leaves unanswered while a healthy one exists. A kubelet would wait 45 s on them; a
    /// target that is draining and still answers keeps its own. To be called once a second.
    func resetAbandonedConnections() {
        for service in self.context.services.snapshot where service.targets.contains(where: \.hasFailed) {
            let name = service.settings.name
            let hasHealthyPeer = !self.context.directory.servers(offering: name, healthy: true).isEmpty
            // Servers that are not a cluster know of each other only through their clients.
            let sessions = self.sessions.map { ($0.driver, $0.routing.healthyElsewhere.contains(name)) }
            var count = 0
            for (driver, hasAlternative) in sessions + self.inbound.values.map({ ($0.driver, false) }) {
                count += driver.resetUnanswered(to: .service(name), after: service.settings.health.resetAfter) { lease in
                    service.isAbandoned(
                        (lease as? TargetConnections.Lease)?.target, isHealthyElsewhere: hasHealthyPeer || hasAlternative)
                }
            }
            guard count > 0 else { continue }
            self.context.logger.warning(
                "connections that an unhealthy target does not answer are reset",
                metadata: ["service": "\(name)", "streams": "\(count)"])
        }
    }
}
