import Addresses
import NIOCore
import Support
import TunnelPackets
import TunnelTransport
import TunnelWire

/// Links two workers that cannot dial each other, by a `SimultaneousOpen`. Bound to the event loop.
///
///     lower address                  higher address
///          --- offer(port) --->
///          <-- answer(port) ---
///          --- start(port) --->      dials
///     dials after half the round trip, and is the TLS client
final class HolePuncher {
    /// What it needs of the direct links. Each `completion` gets the reason for a failure.
    protocol Delegate: AnyObject {
        var table: PairTable { get set }
        var scope: DialScope { get }
        var name: String { get }
        var isStopped: Bool { get }
        var eventLoop: any EventLoop { get }
        var workerSwitch: WorkerSwitch { get }
        /// The links with servers, each with the port at which its server sees it, or 0.
        var serverLinks: [(session: SessionDriver, observedPort: UInt16)] { get }
        func dial(
            _ candidate: DialScope.Candidate, of address: NodeAddress, key: [UInt8], by open: SimultaneousOpen?,
            completion: @escaping (String?) -> Void)
        func accept(_ candidate: DialScope.Candidate, by open: SimultaneousOpen, completion: @escaping (String?) -> Void)
        func reconcile()
    }

    private struct Attempt {
        let open: SimultaneousOpen
        /// A server sees this end at this port.
        let port: UInt16
        let isPortPreserved: Bool
        let since: Instant
        var isDialling: Bool = false
    }

    /// A worker gets one attempt from another in this time.
    private static let duration: Duration = .seconds(5)
    private static let lowestPort: UInt16 = 1_024
    private static let subject: String = "dialling from both ends at once"

    private unowned let delegate: any Delegate
    private var attempts: [NodeAddress: Attempt] = [:]

    init(for delegate: any Delegate) { self.delegate = delegate }

    /// Call while the pair has traffic.
    func offerIfDue(to address: NodeAddress) {
        guard self.delegate.table.own < address, let pair = self.delegate.table.pairs[address], pair.isUnreachable,
            pair.record.simultaneousOpen.due <= .now, self.target(of: address) != nil
        else { return }
        self.delegate.table.pairs[address]?.record.simultaneousOpen.postpone(now: .now)
        guard let attempt = self.begin(with: address) else { return }
        self.send(.offer(port: attempt.port), to: address)
        self.after(Self.duration) {
            guard let pending = self.attempts[address], !pending.isDialling, let pair = self.delegate.table.pairs[address],
                !pair.isUp
            else { return }
            self.fail(address, "it has not answered the offer")
        }
    }

    func receive(_ signal: PairSignal, from address: NodeAddress) {
        let isInitiator: Bool = self.delegate.table.own < address
        switch signal {
        case .offer where !isInitiator && self.delegate.table.pairs[address]?.key != nil && self.attempt(with: address) == nil:
            self.send(.answer(port: self.target(of: address).flatMap { _ in self.begin(with: address) }?.port ?? 0), to: address)
        case .answer(let port) where isInitiator:
            guard let attempt = self.takeTurn(with: address) else { return }
            guard port != 0 else {
                self.fail(address, "it declines: it uses a proxy, or avoids the address of \(self.delegate.name)")
                return
            }
            self.send(.start(port: attempt.port), to: address)
            self.after((.now - attempt.since) / 2) { self.dial(address, port: port, attempt, asTLSClient: true) }
        case .start(let port) where !isInitiator:
            if let attempt = self.takeTurn(with: address) { self.dial(address, port: port, attempt, asTLSClient: false) }
        default: break
        }
    }

    private func target(of address: NodeAddress) -> IPAddress? {
        guard let pair = self.delegate.table.pairs[address],
            let target = pair.introduction?.locator.flatMap(self.delegate.scope.publicAddress)
        else { return nil }
        return pair.record.bar(on: target, now: .now) == nil ? target : nil
    }

    private func attempt(with address: NodeAddress) -> Attempt? {
        self.attempts[address].flatMap { .now - $0.since < Self.duration ? $0 : nil }
    }

    private func begin(with address: NodeAddress) -> Attempt? {
        let isIPv6: Bool? = self.target(of: address)?.isIPv6
        let links = self.delegate.serverLinks.filter { $1 != 0 && ($0.socketAddresses?.local.protocol == .inet6) == isIPv6 }
        // Another one each time, in case a NAT remembers the last attempt.
        guard let (session, port) = links.randomElement(), let open = SimultaneousOpen(sharingPortWith: session) else {
            return nil
        }
        self.attempts = self.attempts.filter { self.delegate.table.pairs[$0.key] != nil }
        self.attempts[address] = Attempt(
            open: open, port: port, isPortPreserved: session.socketAddresses?.local.port == Int(port), since: .now)
        return self.attempts[address]
    }

    /// Nil if there is no attempt, or if it has had its signal.
    private func takeTurn(with address: NodeAddress) -> Attempt? {
        guard let attempt = self.attempt(with: address), !attempt.isDialling else { return nil }
        self.attempts[address]?.isDialling = true
        return attempt
    }

    private func dial(_ address: NodeAddress, port: UInt16, _ attempt: Attempt, asTLSClient: Bool) {
        guard port >= Self.lowestPort, let target = self.target(of: address), let key = self.delegate.table.pairs[address]?.key
        else { return }
        let candidate = DialScope.Candidate(address: target, port: Int(port))
        func finish(_ failure: String?) {
            if let failure {
                self.fail(
                    address, failure + (attempt.isPortPreserved ? "" : ", and the NAT of \(self.delegate.name) changes ports"))
            }
        }
        guard !asTLSClient else {
            self.delegate.dial(candidate, of: address, key: key, by: attempt.open, completion: finish)
            return
        }
        self.delegate.accept(candidate, by: attempt.open, completion: finish)
    }

    private func fail(_ address: NodeAddress, _ reason: String) {
        self.delegate.table.pairs[address]?.record.simultaneousOpenFailure = "\(Self.subject): \(reason)"
        self.delegate.reconcile()
    }

    private func send(_ signal: PairSignal, to address: NodeAddress) {
        self.delegate.workerSwitch.send(signal, to: address, by: self.delegate.workerSwitch.carrier(to: address))
    }

    private func after(_ delay: Duration, _ action: @escaping () -> Void) {
        self.delegate.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) { [delegate] in
            if !delegate.isStopped { action() }
        }
    }
}
