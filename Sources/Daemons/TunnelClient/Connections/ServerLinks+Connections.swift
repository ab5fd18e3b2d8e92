import Identity
import Logging
import NIOCore
import Settings
import Support
import TunnelSession
import TunnelTransport
import TunnelWire

/// Connection events.
extension ServerLinks: ServerConnectionOwner {
    func connection(_ connection: ServerConnection, meets peer: Hello) -> Close? {
        if let wanted = self.wanted, self.plan.isDemanded(connection.endpoint), wanted != peer.name {
            self.plan.isAnother(at: connection.endpoint, peer.installation, now: self.now)
            return Close(.superseded, "the client is looking for another server")
        }
        return switch self.plan.verdict(on: peer.installation, at: connection.endpoint, now: self.now) {
        case .go: nil
        case .alreadyConnected: Close(.superseded, "already connected through another address")
        case .enough: Close(.superseded, "the client has enough links")
        }
    }

    func connection(_ connection: ServerConnection, failed error: HandshakeError) {
        let endpoint = connection.endpoint
        self.remove(endpoint)
        if self.settings.isDialled, error.isConnectFailure { self.absent.insert(endpoint.entry) }
        self.plan.dialFailed(endpoint, error.dialFailure, now: self.now, using: &self.rng)
        if error.failure != .unwanted, self.plan.endpoints.contains(endpoint) {
            self.failures[endpoint] = (error.detail, self.failures[endpoint]?.since ?? Timestamp.now())
        }
        if error.failure != .unwanted, !self.directory.isRedundant(endpoint.entry, linked: self.linkedServers) {
            self.note(failure: error.detail, kind: error.failure.rawValue, address: endpoint.description)
        }
        if self.plan.isRefusedEverywhere {
            self.delegate?.refusedEverywhere(error.detail)
            self.stop()
            return
        }
        self.runPlan()
    }

    func connection(_ connection: ServerConnection, began session: SessionDriver) {
        guard let peer = connection.peer else { return }
        self.failures[connection.endpoint] = nil
        self.breaks.linked(to: peer.name, instance: peer.instance, now: self.now)
        self.recordNames(of: connection)
        self.plan.sessionBegan(
            connection.endpoint, server: peer.installation, name: peer.name, now: self.now, using: &self.rng)
        // A client that is stopping must not take its name back from a backup.
        if let deadline = self.drainDeadline { session.drain(deadline: deadline, reason: "the client is stopping") }
        self.delegate?.sessionBegan(session)
        self.sendClaims(to: connection)
        let path = self.opener.began(session, rank: self.rng.next())
        connection.path = path
        self.reachedIfWanted(connection)
        self.verifyCertificate(of: connection)
        self.linksChanged(upAlso: connection)
        self.runPlan()
    }

    func connection(_ connection: ServerConnection, thawed session: SessionDriver, _ services: Services) {
        guard let peer = connection.peer else { return }
        self.plan.sessionBegan(
            connection.endpoint, server: peer.installation, name: peer.name, now: self.now, using: &self.rng)
        let path = self.opener.began(session, rank: self.rng.next())
        connection.path = path
        connection.announced = services
        self.opener.offers(path, services)
        let isDraining = session.isPeerDraining
        if isDraining { self.opener.drains(path, true) }
        self.opener.lost(path)
        self.plan.linkLost(connection.endpoint, now: self.now, using: &self.rng)
        self.delegate?.sessionBegan(session)
        self.linksChanged()
    }

    func connectionResumed(_ connection: ServerConnection) {
        self.plan.linkBack(connection.endpoint, now: self.now)
        if let peer = connection.peer { self.breaks.linked(to: peer.name, instance: peer.instance, now: self.now) }
        self.recordNames(of: connection)
        self.verifyCertificate(of: connection)
        self.sendClaims(to: connection)
        if let path = connection.path { self.opener.linked(path) }
        self.reachedIfWanted(connection)
        self.linksChanged()
        self.runPlan()
    }

    func connection(_ connection: ServerConnection, lostLink cause: LinkLoss) {
        if cause.isInvoluntary, let peer = connection.peer { self.breaks.broke(to: peer.name, instance: peer.instance) }
        self.expectAnother()
        if let path = connection.path { self.opener.lost(path) }
        self.plan.linkLost(connection.endpoint, now: self.now, using: &self.rng)
        self.linksChanged()
        self.runPlan()
        self.resetApiserverStreamsOfDeadServers()
    }

    func connection(_ connection: ServerConnection, cannotResume error: HandshakeError) {
        self.note(failure: error.detail, kind: error.failure.rawValue, address: connection.currentEndpoint.description)
        // The server may have moved.
        if let step = self.plan.refresh(connection.endpoint.entry, now: self.now) { self.perform(step) }
        self.resetApiserverStreamsOfDeadServers()
    }

    func connection(_ connection: ServerConnection, foundAddressSharedBy server: String) {
        self.plan.markShared(connection.currentEndpoint, with: server, now: self.now, using: &self.rng)
        self.runPlan()
    }

    func connection(_ connection: ServerConnection, ended end: SessionEnd, isReplaced: Bool) {
        self.expectAnother()
        if isReplaced {
            if let path = connection.path { self.opener.ended(path) }
            if let server = connection.replacedServer { self.delegate?.sessionEnded(server: server) }
            return
        }
        self.remove(connection.endpoint)
        var reason = end.description
        if case .closedByPeer(let close) = end, close.code == .superseded {
            reason = "another process took over: \(Takeovers.explanation)"
            self.takeovers.record(at: self.now)
            let wait = self.plan.sessionEnded(connection.endpoint, .takenOver, now: self.now, using: &self.rng)
            self.logger.error("\(reason)", metadata: ["retry_seconds": "\(wait?.inSeconds ?? 0)"])
        } else {
            self.plan.sessionEnded(connection.endpoint, .other, now: self.now, using: &self.rng)
        }
        if self.plan.endpoints.contains(connection.endpoint) { self.failures[connection.endpoint] = (reason, Timestamp.now()) }
        self.linksChanged()
        self.runPlan()
        if end == .resumeExpired { self.announceEnd(of: connection) }
    }

    /// Needed because a server keeps a session longer than a client that has other links.
    func announceEnd(of connection: ServerConnection) {
        let window = self.settings.resumeWindow
        let hasOthers = self.connections.contains(where: \.isUp)
        let waited = window.length(hasOthers: hasOthers, isRestarting: connection.isServerRestarting)
        connection.announceEnd(until: self.now + (max(window.alone, window.withOtherLinks) - waited)) { [weak self] in
            self.map { !$0.isStopped } ?? false
        }
    }

    func paths(of connection: ServerConnection) -> ResumePlan.Paths {
        let own = connection.currentEndpoint
        let others = self.connections.filter { $0 !== connection }
        return ResumePlan.Paths(
            own: own, isShared: self.plan.isShared(own), moved: self.plan.successors(of: own),
            aliases: self.plan.aliases(of: connection.endpoint), detours: others.filter(\.canForward).map(\.currentEndpoint),
            expectsDetour: connection.forwardsLinks && others.contains { $0.session == nil })
    }

    /// Ends the session if its server's certificate was accepted before a reload and no longer is.
    func verifyCertificate(of connection: ServerConnection) {
        guard let trust = self.dialer.trust, let certificate = connection.certificate, certificate.trust != trust.version else {
            return
        }
        self.environment.eventLoop.makeFutureWithTask { await trust.refusal(of: certificate) }.assumeIsolated().whenSuccess {
            refusal in
            guard let refusal, connection.certificate == certificate else { return }
            connection.session?.end(.closedHere(.forbidden, refusal.description))
        }
    }

    func connection(_ connection: ServerConnection, heartbeat: HeartbeatReport) {
        guard let path = connection.path else { return }
        self.opener.heartbeat(path, heartbeat)
        self.reviewUse(of: connection)
        self.reportHealthyElsewhere(to: connection)
        if heartbeat.isLate { self.resetApiserverStreamsOfDeadServers() }
    }

    // MARK: Link state

    /// Another session may be up soon, so hold new connections instead of refusing them.
    func expectAnother() {
        guard self.directory.addresses.count > 1 || self.plan.endpoints.contains(where: self.plan.isShared) else { return }
        self.opener.expectSession(for: .seconds(5))
    }

    /// A session's resume window depends on whether another link is up. The server is always told the longer one, because no
    /// update could reach it if all links broke at once.
    /// - Parameter upAlso: a connection whose link is about to be attached.
    func linksChanged(upAlso: ServerConnection? = nil) {
        self.packets?.linksChanged()
        let up = self.connections.filter { $0.isUp || $0 === upAlso }
        for connection in self.connections {
            let hasOthers = up.contains { $0 !== connection }
            let window = self.settings.resumeWindow
            connection.session?.setResumeWindow(
                window.length(hasOthers: hasOthers, isRestarting: connection.isServerRestarting),
                announcing: max(window.withOtherLinks, window.alone))
        }
    }

    /// Tells the plan whether a link is usable for new streams, and whether it could be retired.
    func reviewUse(of connection: ServerConnection) {
        guard let session = connection.session, let path = connection.path else { return }
        let state = session.snapshot()
        self.plan.review(
            connection.endpoint,
            isUsable: !state.isPeerDraining && !self.opener.isSuspect(path),
            isDegraded: connection.isDetoured || self.lacksService(connection),
            isIdle: state.streams == 0, isActive: self.opener.isActive(path), roundTrip: state.roundTrip, now: self.now,
            using: &self.rng)
        self.runPlan()
    }

    /// Whether a forwarded service is down at this server, so that a link to another is needed. A server outside a cluster
    /// does not relay.
    private func lacksService(_ connection: ServerConnection) -> Bool {
        guard let services = connection.announced?.services else { return false }
        var forwarded = Set(self.settings.forwards.map(\.service))
        if let node = self.settings.kubernetes, node.interceptsApiserver { forwarded.insert(ServiceSettings.apiserverName) }
        return services.contains { !$0.isHealthy && forwarded.contains($0.name) }
    }
}

extension LinkLoss {
    fileprivate var isInvoluntary: Bool {
        switch self {
        case .broken, .silent: true
        case .closedByPeer(let close): close.code == .silent
        case .closedHere: false
        }
    }
}

extension HandshakeError {
    fileprivate var dialFailure: LinkPlan.DialFailure {
        if self.isRefusal { return .refused }
        return self.failure == .busy ? .busy : .unreachable
    }
}
