import Addresses
import Daemon
import Logging
import NIOCore
import NodeNetwork
import Settings
import TunnelTransport
import TunnelWire

/// Takes the connections that come back from `NodeAssignment.mirror`, and opens a stream to the service `apiserver` for each. It
/// serves an apiserver that only its server reaches, as one on another machine. Bound to the event loop.
final class ApiserverRelay {
    private let port: Int
    private let environment: TransportEnvironment
    private let inherited: InheritedSockets?
    private let forwards: ForwardListeners
    private let logger: Logger
    /// By the address of the device at which each listens.
    private var listeners: [IPAddress: InterceptListeners] = [:]

    init(port: Int, environment: TransportEnvironment, inherited: InheritedSockets?, forwards: ForwardListeners, logger: Logger) {
        self.port = port
        self.environment = environment
        self.inherited = inherited
        self.forwards = forwards
        self.logger = logger
    }

    var isListening: Bool { !self.listeners.isEmpty }

    /// Listens in each family in which the map has the mirror as a target, and goes on when it no longer has.
    func listen(ifIn map: ApiserverMap, _ assignment: NodeAssignment) {
        guard let mirror = assignment.mirror, let own = assignment.address.node else { return }
        let targets = Set(map.targets.values.compactMap(\.address))
        for (mirror, own) in [(mirror.ip, own.ip), (mirror.uniqueLocal.ip, own.uniqueLocal.ip)]
        where targets.contains(mirror) && self.listeners[own] == nil {
            self.listen(at: own, for: mirror)
        }
    }

    private func listen(at own: IPAddress, for mirror: IPAddress) {
        let listener = InterceptListeners(environment: self.environment, inherited: self.inherited) { [forwards] socket, source in
            // A neighbour can send to the node address too.
            guard HostPort(source)?.address == mirror else { return socket.abandon() }
            forwards.accepted(socket, Open(destination: .service(ServiceSettings.apiserverName), source: source))
        }
        self.listeners[own] = listener
        listener.listen(at: ["\(own)"], port: self.port).assumeIsolated().whenFailure { [weak self] error in
            self?.listeners[own] = nil
            self?.logger.error("cannot relay connections to the apiserver", metadata: ["reason": "\(error)"])
        }
    }

    func close() { for listener in self.listeners.values { listener.close() } }

    /// Stops accepting. New connections queue in the kernel for the next process.
    func freeze() -> [HandoffListener] { self.listeners.values.flatMap { $0.freeze() } }
}
