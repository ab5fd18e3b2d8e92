import ClusterAPI
import Identity
import Logging
import NIOCore
import TunnelTransport
import TunnelWire

/// Dynamic ports, which the leader assigns.
extension Registration {
    /// Limits one client's pending requests, so that it cannot starve others at the leader.
    private static let requestsAtOnce = 64

    /// Requests the missing ports, once the leader has answered the previous batch.
    func askForPorts() {
        let lacking = self.entries.filter { $0.declaration.wantsPort && $0.port == nil && !$0.isForbidden }
        guard !lacking.contains(where: { $0.request != nil }) else { return }
        guard let refusal = self.refusal else {
            for var entry in lacking.prefix(Self.requestsAtOnce) {
                entry.request = self.request(self.holder(of: entry))
                self.put(entry)
            }
            return
        }
        // A refusal for one exposure applies to all of this client's.
        for var entry in lacking {
            entry.problem = refusal
            self.put(entry)
        }
    }

    private func request(_ holder: PortHolder) -> UInt64 {
        let bound = NIOLoopBound(WeakRegistration(self), eventLoop: self.driver.environment.eventLoop)
        let allowed = self.rules.current.policy.pickedPorts(client: holder.client)
        // Request the carried port by number: the leader may not have seen the reservation yet.
        let carried = self.directory.carriedPort(of: holder).flatMap { port in
            allowed.contains { $0.contains(port) } ? [port...port] : nil
        }
        let request = PortRequest(
            client: holder.client, installation: self.peer.installation, exposure: holder.exposure, allowed: carried ?? allowed)
        return self.directory.requestPort(request) { outcome in
            bound.eventLoop.execute { bound.value.registration?.answered(holder.exposure, outcome, wasCarried: carried != nil) }
        }
    }

    private final class WeakRegistration {
        weak var registration: Registration?
        init(_ registration: Registration) { self.registration = registration }
    }

    private func answered(_ exposure: String, _ outcome: RequestOutcome, wasCarried: Bool) {
        guard !self.isClosed, var entry = self.table[exposure], entry.request != nil else { return }
        entry.request = nil
        switch outcome {
        case .assigned(let port):
            entry.port = ListenPort(port.port)
            entry.problem = nil
            self.logger.info(
                "dynamic port assigned",
                metadata: [
                    "client": "\(self.client)", "exposure": "\(exposure)", "port": "\(port.port)",
                    "token": "\(port.token.term).\(port.token.sequence)",
                ])
        case .refused where wasCarried: self.directory.dropCarriedPort(of: self.holder(of: entry))
        case .refused(let reason):
            entry.problem = reason
            self.refusal = reason
            self.askAgainLater()
        case .done, .conflict: break
        }
        self.put(entry)
        self.settleSoon()
    }

    /// A port may have become free by then. The refusal is reported until there is a new answer.
    private func askAgainLater() {
        self.retry?.cancel()
        self.retry = self.driver.environment.eventLoop.assumeIsolated().scheduleTask(in: .seconds(30)) { [weak self] in
            guard let self, !self.isClosed else { return }
            self.refusal = nil
            self.askForPorts()
        }
    }
}
