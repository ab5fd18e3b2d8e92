import Addresses
import AdminModel
import Glibc
import NIOCore
import Netlink
import Settings
import Support

/// Uses a Service's ClusterIP, and sees what kube-proxy's rules make of it. It needs `CAP_NET_ADMIN`.
///
/// A server must not be able to scan a client's network. So a client calls only an address that cannot lead there: one that is
/// routed into the tunnel, held for IPVS, or seen to be rewritten by its own rules. Every other address gets the same answer.
package struct ServiceCall: Sendable {
    private let sender: ProbeSender
    private let role: Role
    private let domain: String?

    private static let dnsAttempts: Int = 3
    private static let unknown = Probe.Outcome(.untried, "nothing there shows that the address is a Service's")

    /// - Parameter domain: the one in which pods look for Services; nil if it is unknown.
    package init(by sender: ProbeSender, as role: Role, domain: String?) {
        self.sender = sender
        self.role = role
        self.domain = domain
    }

    /// - Parameter probe: a connection, or a query to the cluster's DNS.
    package func outcome(of probe: Probe) async -> Probe.Outcome {
        // An IPv4-mapped address would be judged as IPv6, and sent as IPv4. What the kernel cannot be asked about is not sent.
        guard probe.kind == .tcp || probe.kind == .dns, let address = IPAddress(probe.address), !address.isIPv6,
            address.isRoutable, let service = HostPort(host: .address(address), port: Int(probe.port)),
            let route = try? Route.lookUp(address, showsEntry: true)
        else { return Self.unknown }
        let isForIPVS: Bool = route.isLocal && Self.isHeldForIPVS(address)
        let isConfined: Bool = isForIPVS || route.interface == if_nametoindex(NodeNetworkSettings.interface)
        let isBeyondRouter: Bool = !route.isLocal && (route.destination.length <= 1 || !route.gateways.isEmpty)
        guard isConfined || isBeyondRouter else { return Self.unknown }
        let endpoint: HostPort? = Self.translation(of: service)
        guard isConfined || endpoint != nil || self.role == .server else { return Self.unknown }
        var outcome: Probe.Outcome =
            probe.kind == .dns
            ? await self.resolve(at: probe, address) : await self.sender.send(Probe(.tcp, to: service) ?? probe)
        // IPVS and eBPF translate where conntrack does not show it.
        if endpoint == nil, outcome.result == .failed, !isForIPVS, !Self.hasCilium { return Probe.Outcome(.untranslated) }
        outcome.endpoint = endpoint?.description
        return outcome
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

    /// Sends one SYN that ends at the next router, and asks conntrack where it has gone. Nil unless a rule has rewritten it.
    private static func translation(of service: HostPort) -> HostPort? {
        let descriptor: CInt = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        guard let target = try? SocketAddress(ipAddress: "\(service.host)", port: service.port),
            setsockopt(descriptor, CInt(IPPROTO_IP), IP_TTL, [CInt(1)], socklen_t(MemoryLayout<CInt>.size)) == 0
        else { return nil }
        _ = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) }
        let destination: HostPort? = ProbeSender.localAddress(of: descriptor).flatMap {
            Conntrack.destination(from: $0, to: service)
        }
        return destination == service ? nil : destination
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
