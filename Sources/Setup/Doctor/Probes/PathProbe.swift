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

    private static let smallSize: Int = 64
    /// Loopback's MTU exceeds what IPv4 allows.
    private static let largestSize: Int = 9_000
    private static let echoesPerTimeout: Int = 3
    private static let echoesInARow: Int = 8

    /// - Parameter isSmallOnly: leaves out the packet of full size.
    func echo(_ address: IPAddress, isSmallOnly: Bool = false) async -> NodeHealth.Echo {
        let descriptor: CInt = Self.icmpSocket(for: address)
        guard descriptor >= 0 else { return .untried }
        defer { close(descriptor) }
        let code = Self.connect(descriptor, to: address)
        guard code == 0 else { return .failed(PodNamespace.describe(code)) }
        guard await self.isEchoed(size: Self.smallSize, on: descriptor, isIPv6: address.isIPv6) else {
            return .failed(PodNamespace.describe(EAGAIN))
        }
        if isSmallOnly { return .answered(size: Self.smallSize) }
        let mtu: CInt = Self.option(
            address.isIPv6 ? IPV6_MTU : IP_MTU, of: descriptor, level: CInt(address.isIPv6 ? IPPROTO_IPV6 : IPPROTO_IP))
        let size = min(max(Int(mtu), Self.smallSize), Self.largestSize)
        return await self.isEchoed(size: size, on: descriptor, isIPv6: address.isIPv6)
            ? .answered(size: size) : .onlySmall(lostSize: size)
    }

    /// A lossy path can drop a connection's SYNs and pass one echo, but hardly several in a row.
    /// - Parameter source: that of the connection. An echo from another address takes another way, such as the tunnel.
    func answersEveryEcho(_ address: IPAddress, by uplink: Uplink, from source: IPAddress) async -> Bool {
        let descriptor: CInt = Self.icmpSocket(for: address)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // An echo that cannot be sent is no evidence.
        guard (try? uplink.apply(to: descriptor)) != nil, Self.connect(descriptor, to: address) == 0,
            ListeningSocket.address(of: descriptor)?.ipAddress == "\(source)"
        else { return false }
        for _ in 0..<Self.echoesInARow {
            guard await self.isEchoed(size: Self.smallSize, on: descriptor, isIPv6: address.isIPv6, attempts: 1) else {
                return false
            }
        }
        return true
    }

    /// - Parameter pod: nil for the host itself.
    func connect(to target: HostPort, from pod: PodNamespace?) async -> Probe.Outcome {
        var sender = ProbeSender(timeout: self.timeout)
        if let pod { sender.open = { family, type, _ in pod.makeSocket(family, type) } }
        guard let probe = Probe(.tcp, to: target) else { return Probe.Outcome(.untried, "it is no IP address") }
        return await sender.send(probe)
    }

    private func isEchoed(size: Int, on descriptor: CInt, isIPv6: Bool, attempts: Int = PathProbe.echoesPerTimeout) async -> Bool
    {
        // For IPv6, the kernel sets the checksum, and leaves the IP header out of what is read.
        let (headerLength, skipped): (Int, Int) = isIPv6 ? (40, 0) : (20, 20)
        let (requestType, replyType): (UInt8, UInt8) = isIPv6 ? (128, 129) : (8, 0)
        // The sequence number is the complement of the identifier, and the rest is zero, so the checksum is always the same.
        let identifier: [UInt8] = [.random(in: 0...255), .random(in: 0...255)]
        let body: [UInt8] = identifier + identifier.map { ~$0 } + [UInt8](repeating: 0, count: size - headerLength - 8)
        let request: [UInt8] = [requestType, 0, 0xF7, 0xFF] + body
        var reply = [UInt8](repeating: 0, count: size + 1)
        for _ in 0..<attempts {
            send(descriptor, request, request.count, 0)
            let deadline = ContinuousClock.now + self.timeout / Self.echoesPerTimeout
            while await self.wait(for: POLLIN, on: descriptor, until: deadline) {
                guard recv(descriptor, &reply, size + 1, 0) == skipped + request.count, reply[skipped] == replyType else {
                    continue
                }
                if reply[(skipped + 4)...].starts(with: body) { return true }
            }
        }
        return false
    }

    private static func icmpSocket(for address: IPAddress) -> CInt {
        let type = CInt(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue)
        return socket(Self.domain(of: address), type, CInt(address.isIPv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP))
    }

    private static func domain(of address: IPAddress) -> CInt { address.isIPv6 ? AF_INET6 : AF_INET }

    /// Makes the socket non-blocking. Returns `errno`, or 0.
    private static func connect(_ descriptor: CInt, to address: IPAddress) -> CInt {
        guard fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0, let target = try? SocketAddress(ipAddress: "\(address)", port: 0)
        else {
            return EINVAL
        }
        return target.withSockAddr { Glibc.connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
    }

    private func wait(for events: CInt, on descriptor: CInt, until deadline: ContinuousClock.Instant) async -> Bool {
        var entry = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        while ContinuousClock.now < deadline, !Task.isCancelled {
            if poll(&entry, 1, 0) > 0 { return true }
            await Task.pause(for: self.pollInterval)
        }
        return false
    }

    private static func option(_ name: CInt, of descriptor: CInt, level: CInt) -> CInt {
        var value: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        getsockopt(descriptor, level, name, &value, &size)
        return value
    }
}

extension Probe.Outcome {
    /// Nil if the target accepts or refuses the connection: either answer has come from it, unless a trace shows otherwise.
    var failure: String? { self.result == .answered || self.result == .refused ? nil : self.reason ?? "" }
}
