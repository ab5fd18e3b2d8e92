import Daemon
import Logging
import NIOCore
import Settings

extension GotunnelClient {
    /// Checks the prerequisites and binds the listeners. The rules are installed once a server announces the addresses.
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
            // Only after binding: if another client holds the listener, the rules are that client's.
            marker.replace(with: node, logger: self.log)
            return interception
        } catch {
            // After a handoff, this is not worth dropping the inherited connections.
            guard self.handoff != nil else { throw StartupError("client.kubernetes: \(error)", .configuration) }
            self.log.error("cannot intercept the apiserver's addresses", metadata: ["reason": "\(error)"])
            return nil
        }
    }
}
