import AdminModel
import NIOCore
import Support
import TunnelPackets
import TunnelTransport
import TunnelWire

/// `gotunnelctl ping` from one worker to another. An ICMP echo takes the path of any other packet. Bound to the event loop.
final class PathPinger {
    private static let timeout: Duration = .seconds(3)

    private let servers: ServerLinks
    private let direct: DirectLinks
    private let workerSwitch: WorkerSwitch
    /// By the echo's mark.
    private var pending: [UInt32: (_ isAnswered: Bool) -> Void] = [:]

    init(servers: ServerLinks, direct: DirectLinks, workerSwitch: WorkerSwitch) {
        self.servers = servers
        self.direct = direct
        self.workerSwitch = workerSwitch
    }

    private var eventLoop: any EventLoop { self.servers.environment.eventLoop }

    /// One probe for each address family that this worker has.
    func ping(_ worker: String) -> EventLoopFuture<[PingProbe]> {
        let promise: EventLoopPromise<NodeAddress> = self.eventLoop.makePromise()
        self.resolve(worker, until: .now + Self.timeout, promise)
        return promise.futureResult.assumeIsolated().flatMap { address in
            var probes: [EventLoopFuture<PingProbe>] = [
                self.send(to: worker, address, from: .ipv4(self.workerSwitch.address ?? 0), to: .ipv4(address))
            ]
            if let own = self.workerSwitch.ipv6Address {
                let other: IPv6Address = self.workerSwitch.ipv6Hosts.first { $0.value == address }?.key ?? address.uniqueLocal
                probes.append(self.send(to: worker, address, from: .ipv6(own), to: .ipv6(other)))
            }
            return EventLoopFuture.whenAllSucceed(probes, on: self.eventLoop)
        }.nonisolated()
    }

    private func resolve(_ worker: String, until deadline: Instant, _ promise: EventLoopPromise<NodeAddress>) {
        let address: NodeAddress? = self.direct.table.address(of: worker)
        if address == nil, self.servers.hasIntroducer, .now < deadline {
            self.direct.lookUp(worker)
            return self.direct.signal.wait(since: self.direct.signal.version, timeout: deadline - .now, on: self.eventLoop) {
                self.resolve(worker, until: deadline, promise)
            }
        }
        if self.direct.table.lookup == worker { self.direct.lookUp(nil) }
        if let address { return promise.succeed(address) }
        promise.fail(
            self.servers.hasIntroducer
                ? AdminError.notFound(
                    "no other worker named \(worker) has a node address; see gotunnelctl workers on a controller")
                : AdminError(502, "\(worker) has not been introduced, and no server of version 0.4.0 or later is linked"))
    }

    private func send(
        to worker: String, _ address: NodeAddress, from source: PacketAddress, to destination: PacketAddress
    ) -> EventLoopFuture<PingProbe> {
        let mark: UInt32 = .random(in: 0 ... .max)
        var probe = PingProbe(path: [self.servers.settings.name, worker], rttSeconds: nil, reason: nil)
        if case .ipv6 = source { probe.family = "IPv6" }
        guard let packet = Packet.echoRequest(from: source, to: destination, mark: mark),
            let link = self.workerSwitch.link(for: packet)
        else {
            probe.reason = "no link that takes IPv6"
            return probe.family != nil
                ? self.eventLoop.makeSucceededFuture(probe)
                : self.eventLoop.makeFailedFuture(
                    AdminError(502, "no link to a server, and none to \(worker): \(self.direct.problem(of: address) ?? "")"))
        }
        let promise: EventLoopPromise<PingProbe> = self.eventLoop.makePromise()
        let server: String? = self.servers.connections.first { $0.session === link }?.peer?.name
        if let server { probe.path.insert(server, at: 1) }
        if server != nil {
            probe.relayReason =
                self.direct.problem(of: address)
                ?? (self.direct.links[address]?.isInTrial == true
                    ? "the servers are on trial" : "the direct link does not answer")
        }
        if server == nil, let links = self.direct.links[address] {
            let used: DirectSession? = links.sessions.first { $0.driver === link }
            probe.address = used?.addresses?.remote.description
            probe.choice =
                probe.address == links.chosenAddress
                ? links.choice : links.isInTrial ? "it is on trial" : "the chosen path does not answer"
        }
        let sent: Instant = .now
        self.pending[mark] = { isAnswered in
            if isAnswered { probe.rttSeconds = (.now - sent).inSeconds } else { probe.reason = "no answer within 3 s" }
            promise.succeed(probe)
        }
        self.workerSwitch.monitor = { if let mark = $0.echoReplyMark { self.finish(mark, isAnswered: true) } }
        self.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(Self.timeout)) { self.finish(mark, isAnswered: false) }
        self.workerSwitch.send([packet])
        return promise.futureResult
    }

    private func finish(_ mark: UInt32, isAnswered: Bool) {
        self.pending.removeValue(forKey: mark)?(isAnswered)
        if self.pending.isEmpty { self.workerSwitch.monitor = nil }
    }
}
