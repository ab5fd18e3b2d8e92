import Settings
import TunnelTransport

extension DialTarget {
    package init(_ address: TargetAddress, proxyProtocol: ProxyProtocolVersion?) {
        switch address {
        case .network(let address): self.init(host: address.host.description, port: address.port)
        case .unix(let path): self.init(unixPath: path)
        }
        self.proxyProtocol = proxyProtocol.map { $0 == .v1 ? .v1 : .v2 }
    }
}
