import Addresses
import AdminClient
import AdminModel
import Glibc
import Intercept
import NIOCore
import Settings

/// Asks the daemon for its pod routes, and tries them from the machine.
struct PodNetworkProbe {
    var settings: InterceptSettings
    var daemon: DaemonFacts
    var isRoot: Bool
    var timeout: Duration

    private static let kubeletLimit = 8

    func facts() async -> PodNetworkFacts {
        guard self.daemon.status != nil else {
            do {
                // A dry run of the rules, which only root may make.
                if self.isRoot { _ = try KernelRules(self.settings, hasIPv6: TransparentSocket.hasIPv6) }
                return .unknown(self.daemon.absence)
            } catch {
                return .unsupported("\(error)")
            }
        }
        do {
            let all = try await AdminClient(socket: self.daemon.socket, timeout: self.timeout).routes()
            let routes = all.filter { $0.kind == .podNetwork }
            let tunnelled = routes.filter { $0.isTunnelled && $0.state == .ok }.map(\.destination)
            return .routes(routes, unroutable: Set(tunnelled.filter(Self.lacksRoute)), kubelets: await self.kubelets(tunnelled))
        } catch {
            return .unknown("\(error)")
        }
    }

    /// Probes kubelets, because they are the only listeners that every Node is known to have.
    private func kubelets(_ destinations: [String]) async -> [String: TLSOutcome] {
        let probe = TLSProbe(timeout: self.timeout)
        let targets = Array(destinations.compactMap { HostPort($0) }.prefix(Self.kubeletLimit))
        return Dictionary(await targets.concurrentMap { ($0.description, await probe.handshake(with: $0)) }) { $1 }
    }

    /// The kernel routes the machine's packets before any rule sees them. Connecting a UDP socket asks it, and sends nothing.
    private static func lacksRoute(to cidr: String) -> Bool {
        guard let address = try? SocketAddress(ipAddress: String(cidr.prefix { $0 != "/" }), port: 9) else { return false }
        let descriptor = socket(address.protocol.rawValue, CInt(SOCK_DGRAM.rawValue), 0)
        defer { close(descriptor) }
        return address.withSockAddr { connect(descriptor, $0, socklen_t($1)) != 0 && errno == ENETUNREACH }
    }
}
