import Addresses
import AdminModel
import Glibc
import NIOCore
import Netlink
import Settings
import Support

/// Uses a Service's ClusterIP, and sees what kube-proxy's rules make of it. It needs `CAP_NET_ADMIN`.
///
/// A server must not be able to scan the network that this machine is in. So the first packet ends at the next router, and nothing
/// follows if the machine's rules have left its address as it was.
package struct ServiceCall: Sendable {
    private enum Fate {
        case translated(to: HostPort)
        case unchanged
        /// A pod or a rule on this machine has answered within the call, which erases the conntrack entry.
        case refusedHere
        /// A rule has dropped it, as a worker's daemon does with one that still has a ClusterIP.
        case untracked
    }

    private let sender: ProbeSender
    private let domain: String?

    private static let dnsAttempts: Int = 3

    /// - Parameter domain: the one in which pods look for Services; nil if it is unknown.
    package init(by sender: ProbeSender, domain: String?) {
        self.sender = sender
        self.domain = domain
    }

    /// - Parameter probe: a connection, or a query to the cluster's DNS.
    package func outcome(of probe: Probe) async -> Probe.Outcome {
        // An IPv4-mapped address would be judged as IPv6, and sent as IPv4.
        guard probe.kind == .tcp || probe.kind == .dns, let address = IPAddress(probe.address), !address.isIPv6,
            Self.mayBeClusterIP(address), let service = HostPort(host: .address(address), port: Int(probe.port))
        else { return Probe.Outcome(.untried, "its address is in this machine's own network, or has no route") }
        let endpoint: HostPort?
        switch Self.fateOfFirstPacket(to: service) {
        case .translated(let destination): endpoint = destination
        case .refusedHere: return Probe.Outcome(.refused, "connection refused")
        case .unchanged where Self.isHeldForIPVS(address): endpoint = nil
        // Its eBPF translates before conntrack sees anything.
        case .untracked where Self.hasCilium: endpoint = nil
        case .unchanged, .untracked: return Probe.Outcome(.untranslated)
        }
        var outcome: Probe.Outcome =
            probe.kind == .dns
            ? await self.resolve(at: probe, address) : await self.sender.send(Probe(.tcp, to: service) ?? probe)
        outcome.endpoint = endpoint?.description
        return outcome
    }

    private static func mayBeClusterIP(_ address: IPAddress) -> Bool {
        // What the kernel cannot be asked about is not sent.
        guard address.isRoutable, let route = try? Route.lookUp(address, showsEntry: true) else { return false }
        if route.isLocal { return Self.isHeldForIPVS(address) }
        // A worker routes the Services' range into its device.
        return route.destination.length <= 1 || !route.gateways.isEmpty
            || route.interface == if_nametoindex(NodeNetworkSettings.interface)
    }

    private static var hasCilium: Bool { if_nametoindex(KnownInterface.ciliumHost) != 0 }

    /// With IPVS, each ClusterIP is on an interface of its own.
    private static func isHeldForIPVS(_ address: IPAddress) -> Bool {
        // What cannot be read counts as this machine's own address.
        let holders: [UInt32] = ((try? MachineNetworks.readAddresses()) ?? []).filter { $0.address == address }.map(\.interface)
        return !holders.isEmpty
            && ((try? Interface.all()) ?? []).contains {
                holders.contains($0.index) && $0.kind == "dummy" && KnownInterface.leadsToPods($0.name)
            }
    }

    /// Sends one SYN with a hop limit of 1, and asks conntrack at once where it has gone.
    private static func fateOfFirstPacket(to service: HostPort) -> Fate {
        let descriptor: CInt = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        var size = socklen_t(MemoryLayout<CInt>.size)
        guard let target = try? SocketAddress(ipAddress: "\(service.host)", port: service.port),
            setsockopt(descriptor, CInt(IPPROTO_IP), IP_TTL, [CInt(1)], size) == 0
        else { return .unchanged }
        var code: CInt = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        if code == EINPROGRESS { getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size) }
        guard code != ECONNREFUSED else { return .refusedHere }
        guard let source = ProbeSender.localAddress(of: descriptor),
            let destination = Conntrack.destination(from: source, to: service)
        else { return .untracked }
        return destination == service ? .unchanged : .translated(to: destination)
    }

    /// Asks for the apiserver's name. If the domain is unknown and not the usual one, the reverse zone has a name too.
    private func resolve(at probe: Probe, _ address: IPAddress) async -> Probe.Outcome {
        let name: String = "kubernetes.default.svc.\(self.domain ?? "cluster.local")"
        let reversed: String = address.bytes.reversed().map { "\($0)." }.joined() + "in-addr.arpa"
        let queries: [[UInt8]] = [Self.query(name, type: 1)] + (self.domain == nil ? [Self.query(reversed, type: 12)] : [])
        var sender: ProbeSender = self.sender
        sender.timeout /= Self.dnsAttempts
        var worst = Probe.Outcome(.failed, "no answer in time")
        // Each socket may be led to another endpoint.
        for _ in 0..<Self.dnsAttempts {
            let replies: [(reply: [UInt8], outcome: Probe.Outcome)] = await queries.concurrentMap { [sender] in
                await sender.ask($0, at: probe)
            }
            if replies.contains(where: { $0.reply.dropFirst(6).prefix(2).contains { $0 != 0 } }) {
                return Probe.Outcome(.answered)
            }
            worst =
                replies.contains { $0.outcome.result == .answered }
                ? Probe.Outcome(.refused, "it answers, but does not know \(name)") : replies[0].outcome
        }
        return worst
    }

    /// RFC 1035, 4.1.
    private static func query(_ name: String, type: UInt8) -> [UInt8] {
        let header: [UInt8] = [0x67, 0x74, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
        return header + name.split(separator: ".").flatMap { [UInt8(clamping: $0.utf8.count)] + $0.utf8 } + [0, 0, type, 0, 1]
    }
}
