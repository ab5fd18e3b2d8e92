import Addresses
import AdminModel
import Glibc
import NIOCore
import Netlink
import Settings
import Support

/// Sends a `Probe`. No thread blocks, so many can wait at once. The tag of a connection needs `CAP_NET_ADMIN`, and an echo root.
package struct ProbeSender: Sendable {
    package var timeout: Duration
    /// How often a socket is checked, and so the precision of a round trip.
    package var pollInterval: Duration = .milliseconds(10)
    /// Opens a socket as socket(2) does, but perhaps in a pod, or with the options of a link.
    package var open: @Sendable (_ family: CInt, __socket_type, _ transport: CInt) -> CInt = {
        socket($0, CInt($1.rawValue | SOCK_CLOEXEC.rawValue), $2)
    }
    /// Takes a connected socket over, and goes on with it.
    package var conversation: (@Sendable (CInt) async -> Probe.Outcome)?

    private static let silence = Probe.Outcome(.failed, "no answer in time")
    /// The values of <linux/tcp.h>: `TCP_REPAIR_OFF_NO_WP` and `TCP_SEND_QUEUE`.
    private static let repairOff: UInt32 = .max
    private static let sendQueue: UInt32 = 2

    package init(timeout: Duration) { self.timeout = timeout }

    /// Whether the kernel would send it into the tunnel or the CNI's overlay, and so not into this machine's own network.
    package static func staysInCluster(_ probe: Probe) -> Bool {
        var flow = Route.Flow(source: probe.source.flatMap { IPAddress($0) }, udpPort: probe.isOverlay ? Int(probe.port) : nil)
        if !probe.isOverlay { flow.tcpPort = Int(probe.port) }
        // What the kernel cannot be asked about is not sent.
        guard probe.kind == .tcp || probe.isOverlay, let address = IPAddress(probe.address),
            let route = try? Route.lookUp(address, flow),
            let interface = try? Interface.all().first(where: { $0.index == route.interface })
        else { return false }
        // Another VXLAN or WireGuard device may lead to the owner's own network.
        return interface.name == NodeNetworkSettings.interface || KnownInterface.named(interface.name)?.purpose == .overlay
    }

    package func send(_ probe: Probe) async -> Probe.Outcome {
        guard let target = try? SocketAddress(ipAddress: probe.address, port: Int(probe.port)) else {
            return Probe.Outcome(.untried, "it is no IP address")
        }
        let descriptor: CInt =
            switch probe.kind {
            case .tcp: self.open(target.protocol.rawValue, SOCK_STREAM, 0)
            case .dns, .overlay, .overlayReply: self.open(target.protocol.rawValue, SOCK_DGRAM, 0)
            case .echo: self.open(target.protocol.rawValue, SOCK_RAW, CInt(probe.isIPv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP))
            }
        guard descriptor >= 0, fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0 else {
            return Probe.Outcome(.untried, "cannot open a socket")
        }
        guard probe.source.map({ Self.bind(descriptor, to: $0) }) ?? true else {
            close(descriptor)
            return Probe.Outcome(.untried, "this machine does not have its source address")
        }
        if probe.kind == .tcp { Self.setInitialSequenceNumber(probe.tag, on: descriptor) }
        let code: CInt = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        var outcome: Probe.Outcome = Self.outcome(code)
        if code == EINPROGRESS { outcome = await self.handshake(on: descriptor) }
        if code == 0, probe.kind != .tcp { outcome = await self.exchange(probe, on: descriptor) }
        if outcome.result == .answered, let conversation { return await conversation(descriptor) }
        close(descriptor)
        return outcome
    }

    /// Sends one datagram to the probe's address, and returns the start of the answer.
    func ask(_ request: [UInt8], at probe: Probe) async -> (reply: [UInt8], outcome: Probe.Outcome) {
        guard let target = try? SocketAddress(ipAddress: probe.address, port: Int(probe.port)),
            case let descriptor = self.open(target.protocol.rawValue, SOCK_DGRAM, 0), descriptor >= 0
        else { return ([], Probe.Outcome(.untried, "cannot open a socket")) }
        defer { close(descriptor) }
        guard target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0 else { return ([], Self.outcome(errno)) }
        return await self.ask(request, on: descriptor)
    }

    /// The same on a socket that is connected.
    package func ask(_ request: [UInt8], on descriptor: CInt) async -> (reply: [UInt8], outcome: Probe.Outcome) {
        guard Glibc.send(descriptor, request, request.count, CInt(MSG_DONTWAIT | MSG_NOSIGNAL)) >= 0 else {
            return ([], Self.outcome(errno))
        }
        guard await self.wait(for: POLLIN, on: descriptor, until: .now + self.timeout) else { return ([], Self.silence) }
        var reply = [UInt8](repeating: 0, count: 64)
        return recv(descriptor, &reply, reply.count, CInt(MSG_DONTWAIT)) < 0
            ? ([], Self.outcome(errno)) : (reply, Self.outcome(0))
    }

    package static func localAddress(of descriptor: CInt) -> HostPort? {
        var storage = sockaddr_in6()
        var size = socklen_t(MemoryLayout<sockaddr_in6>.size)
        return withUnsafeMutableBytes(of: &storage) { bytes in
            guard getsockname(descriptor, bytes.bindMemory(to: sockaddr.self).baseAddress, &size) == 0 else { return nil }
            let address = IPAddress(packed: size == MemoryLayout<sockaddr_in>.size ? bytes[4..<8] : bytes[8..<24])
            return address.flatMap { HostPort(host: .address($0), port: Int(bytes[2]) << 8 | Int(bytes[3])) }
        }
    }

    package static func bind(_ descriptor: CInt, to source: String) -> Bool {
        guard let address = try? SocketAddress(ipAddress: source, port: 0) else { return false }
        return address.withSockAddr { Glibc.bind(descriptor, $0, socklen_t($1)) == 0 }
    }

    /// The kernel keeps a sequence number that was set in repair mode, and then connects as usual. Without the privilege it picks
    /// its own, so that the probe works, but no trace sees it.
    private static func setInitialSequenceNumber(_ number: UInt32, on descriptor: CInt) {
        let steps: [(option: CInt, value: UInt32)] = [
            (TCP_REPAIR, 1), (TCP_REPAIR_QUEUE, Self.sendQueue), (TCP_QUEUE_SEQ, number), (TCP_REPAIR, Self.repairOff),
        ]
        for var step in steps { setsockopt(descriptor, CInt(IPPROTO_TCP), step.option, &step.value, 4) }
    }

    private func handshake(on descriptor: CInt) async -> Probe.Outcome {
        guard await self.wait(for: POLLOUT, on: descriptor, until: .now + self.timeout) else { return Self.silence }
        var code: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size)
        return Self.outcome(code)
    }

    private func exchange(_ probe: Probe, on descriptor: CInt) async -> Probe.Outcome {
        let request: [UInt8] = probe.isOverlay ? probe.overlayPacket : probe.kind == .dns ? probe.query : probe.echoRequest
        guard Glibc.send(descriptor, request, request.count, 0) >= 0 else { return Self.outcome(errno) }
        guard !probe.isOverlay else { return Probe.Outcome(.failed, "an overlay answers nothing") }
        let deadline: ContinuousClock.Instant = .now + self.timeout
        var reply = [UInt8](repeating: 0, count: 64)
        while await self.wait(for: POLLIN, on: descriptor, until: deadline) {
            guard recv(descriptor, &reply, reply.count, 0) >= 0 else { return Self.outcome(errno) }
            // A raw socket gets all ICMP from that address, and for IPv4 with the IP header.
            let message: ArraySlice<UInt8> = reply.dropFirst(probe.isIPv6 ? 0 : 20)
            if probe.kind == .dns || message.dropFirst(4).starts(with: request[4..<12]) { return Probe.Outcome(.answered) }
        }
        return Self.silence
    }

    private static func outcome(_ code: CInt) -> Probe.Outcome {
        guard code != 0 else { return Probe.Outcome(.answered) }
        return Probe.Outcome(code == ECONNREFUSED ? .refused : .failed, String(cString: strerror(code)).lowercased())
    }

    private func wait(for events: CInt, on descriptor: CInt, until deadline: ContinuousClock.Instant) async -> Bool {
        var entry = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        while poll(&entry, 1, 0) <= 0 {
            guard .now < deadline, !Task.isCancelled else { return false }
            await Task.pause(for: self.pollInterval)
        }
        return true
    }
}

extension Probe {
    package init?(_ kind: Kind, to target: HostPort) {
        guard let address = target.address else { return nil }
        self.init(kind, address: "\(address)", port: UInt16(clamping: target.port))
    }

    /// For the name servers of a name that no zone has. Any answer will do.
    fileprivate var query: [UInt8] { [0x67, 0x74, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 4] + .network(self.tag) + [0, 0, 2, 0, 1] }

    /// Neither VXLAN nor Geneve unwraps a packet whose header is all zeros.
    fileprivate var overlayPacket: [UInt8] {
        [UInt8](repeating: 0, count: 8) + .network(self.tag) + .network(self.kind == .overlay ? ~self.tag : self.tag)
    }

    /// Each number is followed by its complement, so the checksum is always the same. For IPv6 the kernel sets it.
    fileprivate var echoRequest: [UInt8] {
        let identifier: [UInt8] = [UInt8].network(self.tag).suffix(2)
        let start: [UInt8] = [self.isIPv6 ? 128 : 8, 0, 0xF7, 0xFF] + identifier + identifier.map { ~$0 }
        let request: [UInt8] = start + .network(self.tag) + .network(~self.tag)
        let padding: Int = Int(self.size ?? 0) - (self.isIPv6 ? 40 : 20) - request.count
        return request + [UInt8](repeating: 0, count: max(0, padding))
    }
}
