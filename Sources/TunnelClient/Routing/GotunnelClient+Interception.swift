import Daemon
import Logging
import NIOCore
import Settings

extension GotunnelClient {
    /// Checks what interception needs and listens for it; the rules follow when a server has named the addresses.
    func startInterception() async throws -> Interception? {
        let settings = self.settings.withLock { $0 }
        let marker = InterceptMarker(directory: settings.stateDirectory)
        guard let node = settings.kubernetes, node.interceptsApiserver else {
            marker.replace(with: nil, logger: self.log)
            return nil
        }
        do {
            let interception = try Interception(node, marker: marker, logger: self.log)
            try await self.onLoop { $0.intercepted.listen(port: node.interceptPort, hasIPv6: interception.hasIPv6) }.get()
            try await self.onLoop { $0.interception = interception }
            // Only with the listener: if another client has that, the rules are that one's.
            marker.replace(with: node, logger: self.log)
            return interception
        } catch {
            // A process that has taken connections over does not give them up for this.
            guard self.handoff != nil else { throw StartupError("client.kubernetes: \(error)", .configuration) }
            self.log.error("the apiserver's addresses are not intercepted", metadata: ["reason": "\(error)"])
            return nil
        }
    }
}
