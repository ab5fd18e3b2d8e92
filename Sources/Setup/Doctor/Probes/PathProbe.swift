import Addresses
import AdminModel
import Glibc
import NIOCore
import PacketTrace
import Support
import TunnelTransport

/// Sends ICMP echoes and opens TCP connections. No thread blocks, so many can wait at once.
struct PathProbe: Sendable {
    let timeout: Duration
    /// How often a socket is checked, and so the precision of a round trip.
    var pollInterval: Duration = .milliseconds(10)
    /// The address to send from; nil leaves that to the route.
    var source: IPAddress?

    private static let smallSize: Int = 64
    /// Loopback's MTU exceeds what IPv4 allows.
    private static let largestSize: Int = 9_000
    private static let echoesPerTimeout: Int = 3
    private static let echoesInARow: Int = 8

    /// - Parameter isSmallOnly: leaves out the packet of full size.
    func echo(_ address: IPAddress, isSmallOnly: Bool = false) async -> NodeHealth.Echo {
        let small: Probe.Outcome = await self.echo(address, size: Self.smallSize)
        guard small.result != .untried else { return .untried }
        guard small.result == .answered else { return .failed(small.reason ?? "") }
        if isSmallOnly { return .answered(size: Self.smallSize) }
        let size: Int = min(max(Self.route(to: address, from: self.source)?.mtu ?? 0, Self.smallSize), Self.largestSize)
        return await self.echo(address, size: size).result == .answered ? .answered(size: size) : .onlySmall(lostSize: size)
    }

    /// A lossy path can drop a connection's SYNs and pass one echo, but hardly several in a row.
    /// - Parameter source: that of the connection. An echo from another address takes another way, such as the tunnel.
    func answersEveryEcho(_ address: IPAddress, by uplink: Uplink, from source: IPAddress) async -> Bool {
        guard Self.route(to: address, by: uplink)?.source == "\(source)" else { return false }
        var sender: ProbeSender = self.echoSender
        sender.open = { family, _, _ in Self.icmpSocket(isIPv6: family == AF_INET6, by: uplink) }
        for _ in 0..<Self.echoesInARow {
            let probe = Probe(.echo, address: "\(address)", size: UInt16(Self.smallSize))
            guard await sender.send(probe).result == .answered else { return false }
        }
        return true
    }

    /// - Parameter pod: nil for the machine itself.
    func connect(to target: HostPort, from pod: PodNamespace?) async -> Probe.Outcome {
        var sender = ProbeSender(timeout: self.timeout)
        if let pod { sender.open = { family, type, _ in pod.makeSocket(family, type) } }
        guard var probe = Probe(.tcp, to: target) else { return Probe.Outcome(.untried, "it is no IP address") }
        probe.source = self.source?.description
        return await sender.send(probe)
    }

    private var echoSender: ProbeSender {
        var sender = ProbeSender(timeout: self.timeout / Self.echoesPerTimeout)
        sender.pollInterval = self.pollInterval
        return sender
    }

    /// Earlier echoes stay awaited while later ones are sent, so that a path may be both slow and lossy.
    private func echo(_ address: IPAddress, size: Int) async -> Probe.Outcome {
        await withTaskGroup(of: Probe.Outcome?.self) { tasks in
            defer { tasks.cancelAll() }
            for attempt in 0..<Self.echoesPerTimeout {
                tasks.addTask {
                    var sender: ProbeSender = self.echoSender
                    let delay: Duration = sender.timeout * attempt
                    if attempt > 0, await !Task.pause(for: delay) { return nil }
                    sender.timeout = self.timeout - delay
                    var probe = Probe(.echo, address: "\(address)", size: UInt16(size))
                    probe.source = self.source?.description
                    return await sender.send(probe)
                }
            }
            var last = Probe.Outcome(.untried)
            for await case let outcome? in tasks {
                guard outcome.result == .failed || outcome.result == .refused else { return outcome }
                last = outcome
            }
            return last
        }
    }

    /// What the kernel would choose for an echo; nil if none can be sent.
    private static func route(
        to address: IPAddress, from source: IPAddress? = nil, by uplink: Uplink = Uplink()
    ) -> (mtu: Int, source: String?)? {
        let descriptor: CInt = Self.icmpSocket(isIPv6: address.isIPv6, by: uplink)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        guard source.map({ ProbeSender.bind(descriptor, to: "\($0)") }) ?? true,
            let target = try? SocketAddress(ipAddress: "\(address)", port: 0),
            target.withSockAddr({ Glibc.connect(descriptor, $0, socklen_t($1)) }) == 0
        else { return nil }
        var mtu: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        getsockopt(descriptor, CInt(address.isIPv6 ? IPPROTO_IPV6 : IPPROTO_IP), address.isIPv6 ? IPV6_MTU : IP_MTU, &mtu, &size)
        return (Int(mtu), ListeningSocket.address(of: descriptor)?.ipAddress)
    }

    /// Returns -1 if it cannot be opened.
    private static func icmpSocket(isIPv6: Bool, by uplink: Uplink) -> CInt {
        let type = CInt(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor: CInt = socket(isIPv6 ? AF_INET6 : AF_INET, type, CInt(isIPv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP))
        // An echo that would take another way is no evidence.
        guard descriptor >= 0, (try? uplink.apply(to: descriptor)) == nil else { return descriptor }
        close(descriptor)
        return -1
    }
}

extension Probe.Outcome {
    /// Nil if the target accepts or refuses the connection: either answer has come from it, unless a trace shows otherwise.
    var failure: String? { self.result == .answered || self.result == .refused ? nil : self.reason ?? "" }
}
