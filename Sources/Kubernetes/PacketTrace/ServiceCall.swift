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
    private let sender: ProbeSender

    private static let dnsAttempts: Int = 3

    package init(by sender: ProbeSender) { self.sender = sender }

    /// - Parameter probe: a connection, or a query to the cluster's DNS.
    package func outcome(of probe: Probe) async -> Probe.Outcome {
        guard probe.kind == .tcp || probe.kind == .dns, let address = IPAddress(probe.address), Self.mayBeClusterIP(address),
            let service = HostPort(host: .address(address), port: Int(probe.port))
        else { return Probe.Outcome(.untried, "its address is in this machine's own network, or has no route") }
        // Nil with eBPF, which translates before conntrack sees anything.
        let endpoint: HostPort? = self.translation(of: service)
        guard endpoint != service || Self.isHeldForIPVS(address) else { return Probe.Outcome(.untranslated) }
        var outcome: Probe.Outcome =
            probe.kind == .dns
            ? await self.resolve(at: probe, address) : await self.sender.send(Probe(.tcp, to: service) ?? probe)
        // On a worker, the daemon's rules drop a packet that still has a ClusterIP, so conntrack never keeps it. A local
        // pod's refusal leaves no entry either.
        if endpoint == nil, outcome.result == .failed, !Self.hasCilium { return Probe.Outcome(.untranslated) }
        outcome.endpoint = endpoint == service ? nil : endpoint?.description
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

    /// Sends one SYN with a hop limit of 1, and asks conntrack where it has gone.
    private func translation(of service: HostPort) -> HostPort? {
        guard let target = try? SocketAddress(ipAddress: "\(service.host)", port: service.port) else { return nil }
        let descriptor: CInt = self.sender.open(target.protocol.rawValue, SOCK_STREAM, 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let (level, option): (Int, CInt) = target.protocol == .inet6 ? (IPPROTO_IPV6, IPV6_UNICAST_HOPS) : (IPPROTO_IP, IP_TTL)
        setsockopt(descriptor, CInt(level), option, [self.sender.hopsToOwnRules], socklen_t(MemoryLayout<CInt>.size))
        _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
        _ = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) }
        return ProbeSender.localAddress(of: descriptor).flatMap { Conntrack.destination(from: $0, to: service) }
    }

    /// Asks for two names that no other server has: one depends on the cluster's domain, and the other on its reverse zone.
    private func resolve(at probe: Probe, _ address: IPAddress) async -> Probe.Outcome {
        let reversed: [String] = address.bytes.reversed().map { "\($0)" } + ["in-addr", "arpa"]
        let queries: [[UInt8]] = [
            Self.query(["kubernetes", "default", "svc", "cluster", "local"], type: 1), Self.query(reversed, type: 12),
        ]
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
                ? Probe.Outcome(.refused, "it answers, but knows no Service") : replies[0].outcome
        }
        return worst
    }

    /// RFC 1035, 4.1.
    private static func query(_ labels: [String], type: UInt8) -> [UInt8] {
        let header: [UInt8] = [0x67, 0x74, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
        return header + labels.flatMap { [UInt8($0.utf8.count)] + $0.utf8 } + [0, 0, type, 0, 1]
    }
}
