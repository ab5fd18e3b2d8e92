import Settings
import TunnelTransport
import TunnelWire

extension DialTarget {
    package init(_ address: TargetAddress, proxyProtocol: ProxyProtocolVersion?, idleTimeout: Duration? = nil) {
        switch address {
        case .network(let address): self.init(host: address.host.description, port: address.port)
        case .unix(let path): self.init(unixPath: path)
        }
        self.proxyProtocol = proxyProtocol.map { $0 == .v1 ? .v1 : .v2 }
        self.idleTimeout = idleTimeout
    }
}

extension PortProtocol {
    /// Why a target of this protocol cannot serve the stream; nil if it can.
    package func refusal(of open: Open) -> Refusal? {
        guard (self == .udp) != (open.transport == .udp) else { return nil }
        let remedy = if case .service = open.destination { ": give the forward the same protocol" } else { "" }
        return Refusal(.unknownDestination, "\(open.destination.text) has protocol \(self), not \(open.transport)\(remedy)")
    }
}
