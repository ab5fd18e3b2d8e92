import Addresses
import Logging
import NIOCore
import Netlink
import Settings
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// A link's life: from its handshake, through the checks of its addresses, to its end.
extension DirectLinks: ClientSessionProvider {
    /// A pair of workers may have this many links.
    private static let sessionLimit: Int = 12

    /// False if the introduction has ended during the handshake.
    func adopt(_ link: DirectDialer.Link, of address: NodeAddress, key: [UInt8]) -> Bool {
        guard let session = self.begin(.dialer, with: address, key: key) else {
            link.dialed.discard(Close(.shutdown, "the link is no longer needed"))
            return false
        }
        session.driver.dialLane = link.dialLane
        do { try session.driver.attach(link.dialed) } catch {
            link.dialed.discard(Close(.protocolViolation, "\(error)"))
            session.driver.end(.violation(error))
        }
        return true
    }

    func session(for peer: AuthenticatedPeer) -> SessionDecision {
        let refusal: SessionDecision = .refuse(Close(.busy, "this worker takes no direct link now"))
        guard let address = self.table.address(of: peer.hello.name), let key = peer.token?.key.reveal() else { return refusal }
        if let request = peer.hello.resume {
            guard peer.hello.isLane, let session = self.links[address]?.sessions.first(where: { $0.id == request.session }),
                peer.provesSession(session.secret)
            else { return refusal }
            return .lane(of: session.driver, id: session.id, secret: session.secret)
        }
        guard let session = self.begin(.acceptor, with: address, key: key) else { return refusal }
        return .begin(session.driver, id: session.id, secret: session.secret)
    }

    private func begin(_ side: SessionSide, with address: NodeAddress, key: [UInt8]) -> DirectSession? {
        guard !self.isStopped, let pair = self.table.pairs[address], pair.key == key else { return nil }
        let session = DirectSession(
            side: side, key: key, configuration: self.servers.settings.sessionConfiguration,
            environment: self.servers.environment)
        session.driver.onPackets = { [weak self, weak session] packets in
            session?.count(received: packets)
            self?.workerSwitch.receive(packets, from: address) { self?.receive($0, from: address, on: session) }
        }
        session.onEnd = { [weak self] end in self?.ended(session, of: address, end) }
        let links: PairLinks = self.links[address] ?? PairLinks(with: address, workerSwitch: self.workerSwitch)
        self.links[address] = links
        links.add(session)
        if !pair.isUp { self.table.pairs[address]?.link = .up(since: .now) }
        if links.sessions.count > Self.sessionLimit {
            self.remove(links.sessions[0], of: address, reason: "there are too many links")
        }
        // The link is attached after this returns.
        self.eventLoop.assumeIsolated().execute {
            self.examine(session, of: address)
            self.reconcile()
        }
        return session
    }

    private func examine(_ session: DirectSession, of address: NodeAddress) {
        guard !session.driver.isEnded, let links = self.links[address] else { return }
        guard let addresses = session.driver.addresses else {
            self.remove(session, of: address, reason: "the connection is gone")
            return
        }
        session.addresses = addresses
        if self.table.pairs[address]?.record.bar(on: addresses.remote, now: self.now) == .loop {
            self.remove(session, of: address, saying: AddressBar.loop.close)
            return
        }
        self.table.pairs[address]?.record.linked(at: addresses.remote)
        self.removeDuplicates(of: session, among: links.sessions, with: address)
        self.applyPreferences(to: session, of: address)
        guard !session.driver.isEnded else { return }
        // What leaves as the links with the servers do cannot enter the device, which depends on those.
        let uplinks: [UInt32] = self.servers.links.compactMap { $0.session.addresses?.interface(mark: self.dialer.mark) }
        if let interface = addresses.interface(mark: self.dialer.mark), uplinks.contains(interface) {
            self.use(session, of: address)
        } else {
            self.testForLoop(session, of: address)
        }
    }

    private func removeDuplicates(of new: DirectSession, among sessions: [DirectSession], with address: NodeAddress) {
        let reason = "a new link has replaced it"
        for old in sessions where old !== new && old.addresses != nil && old.addresses == new.addresses {
            let punched: [DirectSession] = [old, new].filter { $0.isPunched(besides: self.scope.port) }
            if punched.count == 1 {
                self.remove(punched[0], of: address, reason: reason)
                continue
            }
            switch self.table.duplicate(old: old.side, new: new.side, with: address) {
            case .old: self.remove(old, of: address, reason: reason)
            case .new: self.remove(new, of: address, reason: reason)
            case .neither: break
            }
        }
    }

    func applyPreferences(to session: DirectSession, of address: NodeAddress) {
        guard let addresses = session.addresses, !session.driver.isEnded else { return }
        let verdict: NetworkPreferences.Verdict? = self.scope.verdict(on: addresses)
        guard verdict != .avoided else {
            self.refuse(session, of: address, because: .avoidedNetwork)
            return
        }
        if verdict == .preferred {
            session.preferredBy.insert(.thisWorker)
            self.links[address]?.send(.preferred, by: session.driver)
        } else if session.preferredBy.contains(.thisWorker) {
            // The other end would go on preferring it.
            self.remove(session, of: address, reason: "prefer_networks has changed")
            return
        }
        self.links[address]?.linksChanged()
    }

    /// Meanwhile the link is not used.
    func testForLoop(_ session: DirectSession, of address: NodeAddress) {
        session.beginLoopTest()
        self.links[address]?.route()
        let test = LoopTest(link: session.driver, workerSwitch: self.workerSwitch) { isLoop in
            if isLoop { self.refuse(session, of: address, because: .loop) } else { self.use(session, of: address) }
            self.reconcile()
        }
        test.run()
    }

    private func use(_ session: DirectSession, of address: NodeAddress) {
        if let links = self.links[address], !links.hasBeenUp, let remote = session.driver.socketAddresses?.remote {
            links.hasBeenUp = true
            self.log("direct link is up", address, ["address": "\(remote.shortText)"])
        }
        session.markUsable()
        self.links[address]?.linksChanged()
    }

    /// Neither end dials its address again soon.
    private func refuse(_ session: DirectSession, of address: NodeAddress, because bar: AddressBar) {
        if let remote = session.addresses?.remote { self.table.pairs[address]?.record.bar(remote, bar, now: .now) }
        self.remove(session, of: address, saying: bar.close)
    }

    private func ended(_ session: DirectSession, of address: NodeAddress, _ end: SessionEnd) {
        if case .closedByPeer(let close) = end {
            if let bar = AddressBar(close), let remote = session.addresses?.remote {
                self.table.pairs[address]?.record.bar(remote, bar, now: .now)
            }
        } else if self.now - session.since >= Pair.stableTime {
            self.table.pairs[address]?.record.lostLink()
        }
        self.remove(session, of: address, reason: "\(end)")
        self.reconcile()
    }

    func remove(_ session: DirectSession, of address: NodeAddress, reason: String) {
        self.remove(session, of: address, saying: Close(.shutdown, reason))
    }

    private func remove(_ session: DirectSession, of address: NodeAddress, saying close: Close) {
        session.close(close.reason, code: close.code)
        session.moveBytes(to: &self.bytes)
        guard let links = self.links[address] else { return }
        links.remove(session)
        guard links.sessions.isEmpty else { return }
        self.links[address] = nil
        self.table.pairs[address]?.lost(close.reason, now: .now)
        if links.hasBeenUp { self.log("direct link is down", address, ["reason": "\(close.reason)"]) }
    }

    func log(_ message: Logger.Message, _ address: NodeAddress, _ metadata: Logger.Metadata) {
        let name: String = self.table.pairs[address]?.introduction?.name ?? "\(address)"
        self.servers.logger.info(message, metadata: metadata.merging(["worker": "\(name)"]) { $1 })
    }
}

extension SessionDriver {
    fileprivate var addresses: AddressPair? {
        let ends: [IPAddress] = [self.socketAddresses?.local, self.socketAddresses?.remote].compactMap {
            $0?.ipAddress.flatMap { IPAddress($0)?.unmapped }
        }
        return ends.count == 2 ? AddressPair(local: ends[0], remote: ends[1]) : nil
    }
}

extension AddressPair {
    /// Returns the interface by which its packets leave.
    fileprivate func interface(mark: UInt32) -> UInt32? {
        // A link whose interface is unknown gets a loop test.
        try? Route.lookUp(self.remote, .init(source: self.local, mark: mark))?.interface
    }
}
