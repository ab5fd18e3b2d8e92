import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Daemon
import Enrolment
import Foundation
import Identity
import Logging
import NIOCore
import ServerFiles
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Answers the machines that join and leave.
final class EnrolmentService: DialerKeys, EnrolmentResponder {
    let writer: RecordWriter
    let rotation: SecretRotation
    let splitWatch: SplitWatch
    let inquiries: InquiryRouter
    /// The tokens of the ephemeral workers that have been offline for their whole duration, by name.
    let overdue = Live<[String: AuthenticationKey]>([:])
    private let shared: SharedState
    private let voter: Voter
    private let credentials: Live<ServerCredentials>
    /// The cluster secret that was configured at the start.
    private let originalSecret: Token?
    private let configEnvironment: ConfigEnvironment
    private let triedWorkers = Mutex<Set<String>>([])

    private static let kubeconfigLimit = 32 << 10
    private static let policyLimit = 16 << 10
    private static let sweepInterval: Duration = .seconds(60)

    init(
        _ shared: SharedState, _ configEnvironment: ConfigEnvironment, access: AccessEnforcer, turns: SerialQueue, key: PeerKey?,
        voter: Voter, inquiries: InquiryRouter
    ) {
        self.inquiries = inquiries
        self.writer = RecordWriter(
            engine: shared.cluster, store: shared.enrolment, directory: shared.directory, logger: shared.logger)
        self.rotation = SecretRotation(
            settings: shared.settings, cluster: shared.cluster, directory: shared.directory, logger: shared.logger,
            store: shared.enrolment, access: access, writer: self.writer, turns: turns, key: key, voter: voter)
        self.splitWatch = SplitWatch(shared, access: access, voter: voter)
        self.voter = voter
        self.credentials = access.credentials
        self.originalSecret = access.credentials.current.configuredSecrets.first
        self.shared = shared
        self.configEnvironment = configEnvironment
    }

    func key(for dialer: Hello) -> AuthenticationKey? {
        guard dialer.role == .server else { return self.shared.enrolment.key(for: dialer) }
        self.splitWatch.note(dialer)
        return dialer.isRequestLink && dialer.tokenID == PeerKey.tokenID ? self.rotation.key(ofDialer: dialer.name) : nil
    }

    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws(RequestRefusal) -> LinkResponse {
        if request.kind == .getSecrets || request.kind == .putSecrets {
            do { return try await self.rotation.respond(to: request, from: peer) } catch { throw RequestRefusal("\(error)") }
        }
        // A removed server's key is good for nothing else.
        guard peer.hello.tokenID != PeerKey.tokenID else {
            throw RequestRefusal("a server's own key is only for the cluster secret")
        }
        if request.kind == .compareTimelines {
            do { return try await self.splitWatch.respond(to: request, from: peer) } catch { throw RequestRefusal("\(error)") }
        }
        if request.kind == .inquire { return try await self.inquiries.respond(to: request, from: peer) }
        if request.kind == .getLeader {
            guard peer.hello.role == .server else { throw RequestRefusal("only a server may ask this") }
            return LinkResponse(body: ByteBuffer(string: await self.shared.cluster.view().leadership?.leader ?? ""))
        }
        let metadata: Logger.Metadata = ["client": "\(peer.hello.name)", "address": "\(peer.address)"]
        do {
            if request.kind == .listSessions { return try self.sessions(of: peer) }
            if request.kind == .callBack { return try await self.callBack(peer, tag: request.body.peekInteger()) }
            if request.kind == .tryOverlay { return try await self.tryOverlay(peer) }
            if request.kind == .passTrial { return try await self.passTrial(peer) }
            guard request.kind == .join else {
                try await self.leave(peer)
                self.shared.logger.notice("worker has left", metadata: metadata)
                return LinkResponse()
            }
            if let key = peer.token?.key, key == request.credential { return try await self.completeReplacement(peer) }
            let answer = try await self.join(request, peer)
            self.shared.logger.notice(
                answer.controller == nil ? "worker has joined" : "controller has joined",
                metadata: metadata.merging([
                    "invitation": "\(peer.hello.tokenID)", "token": "\(request.credential?.tokenID ?? "")",
                ]) { $1 })
            return LinkResponse(body: ByteBuffer(bytes: try JSONEncoder().encode(answer)))
        } catch {
            self.shared.logger.warning("enrolment request failed", metadata: metadata.merging(["reason": "\(error)"]) { $1 })
            throw RequestRefusal("\(error)", isTemporary: (error as? EnrolmentError)?.kind != .refused)
        }
    }

    private func join(_ request: LinkRequest, _ peer: AuthenticatedPeer) async throws -> JoinAnswer {
        let name = peer.hello.name
        guard let key = peer.token?.key, let invitation = self.shared.enrolment.records.invitation(key.tokenID),
            invitation.key == key,
            let credential = request.credential
        else { throw EnrolmentError(.refused, "joining needs an invitation: get one with gotunnelctl invite") }
        let isWorker = invitation.terms.role == .worker
        let applicant: Applicant = isWorker ? try self.review(request.applicant, peer, invitation) : request.applicant
        // First, so that a failure here does not use up the invitation.
        let controller = isWorker ? nil : try await self.controllerDetails(for: invitation)
        let place: WorkerPlace = try await self.writer.commit { [overdue] transaction throws(EnrolmentError) in
            try transaction.join(
                name, invitation: key, credential: credential, keeping: request.currentTokenID, by: applicant,
                overdue: isWorker ? overdue.current[name] : nil)
        }
        var answer = JoinAnswer(
            server: self.shared.name, addresses: self.shared.clientAddresses(for: place).map(\.text),
            isKubernetes: self.shared.makesNodes(offNodeNetwork: self.shared.enrolment.worker(name)?.isOffNodeNetwork ?? false),
            apiserver: self.shared.routing.watcher?.withView {
                $0.clusterInfo.objects.values.compactMap(\.endpoint).first?.description
            },
            controller: controller)
        answer.place = isWorker ? JoinAnswer.Place(place) : nil
        return answer
    }

    /// Throws if the policy or Kubernetes keeps the worker out. Adds its Node, if it has one already.
    private func review(_ applicant: Applicant, _ peer: AuthenticatedPeer, _ invitation: InvitationRecord) throws -> Applicant {
        let name: String = peer.hello.name
        let rules: ServerRules = self.shared.rules.current
        if case .refused(let reason) = rules.policy.mayConnect(client: name) { throw EnrolmentError(.refused, reason) }
        let records: Records = self.shared.enrolment.records
        let isMember: Bool =
            (invitation.place.nodeIP ?? records.worker(name)?.place.nodeIP ?? records.nodeAddress(of: .worker(name))) != nil
        if applicant.wantsNodeNetwork, let refusal = rules.claims.refusalOfNodeNetwork(for: name, isMember: isMember) {
            throw EnrolmentError(.refused, refusal)
        }
        var known: Applicant = applicant
        if let addresses = applicant.addresses, let check = NodeNameCheck(name, in: self.shared) {
            let source: IPAddress? = HostPort(peer.address)?.address?.unmapped
            if let refusal = check.refusal(of: applicant, from: source, invitedBy: invitation) {
                throw EnrolmentError(.refused, refusal)
            }
            known.ownNode = check.ownNode(ofMachineWith: addresses, source: source, in: self.shared)
        } else if let address = records.worker(name)?.place.nodeIP {
            known.ownNode = self.shared.node(withInternalIP: address).map { Applicant.OwnNode(name: $0.name, address: address) }
        }
        let becomesWorker: Bool =
            invitation.nodeAddress == .granted || (records.worker(name) == nil && invitation.place.nodeIP == nil)
        if applicant.wantsNodeNetwork, becomesWorker { try self.shared.expectTrialToProtect(known, named: name) }
        return known
    }

    /// The cluster secret that a joining controller gets. Throws if there is none.
    func clusterSecret() throws -> Token {
        guard let secret = self.credentials.current.clusterSecrets.first else {
            throw EnrolmentError(
                .refused, "\(self.shared.name) has no server.cluster.secret_file, which a joining controller needs")
        }
        return secret
    }

    /// False for a controller's invitation that was issued under another cluster secret.
    func honours(_ invitation: InvitationRecord, secret: Token? = nil) -> Bool {
        // Without a secret there is nothing to compare, and the join fails later for that reason.
        guard invitation.terms.role == .controller, let secret = secret ?? (try? self.clusterSecret()) else { return true }
        let isOriginal = self.originalSecret?.hasSameSecret(as: secret) ?? false
        return invitation.yields(AuthenticationKey(secret, for: .clusterSecret), isOriginal: isOriginal)
    }

    private func controllerDetails(for invitation: InvitationRecord) async throws -> JoinAnswer.Controller {
        let secret = try self.clusterSecret()
        let settings = self.shared.settings.current
        let reports = await self.shared.cluster.view().reports
        guard self.honours(invitation, secret: secret) else {
            throw EnrolmentError(
                .refused, "the cluster secret has changed since the invitation: get a new one with gotunnelctl invite")
        }
        guard invitation.issuer.map({ $0.policy(given: reports) == PolicyDigest(settings) }) ?? true else {
            throw EnrolmentError(
                .unanswered, "\(settings.name) has another policy than the inviting controller, which has to be up")
        }
        return try self.controllerDetails(secret: secret, settings)
    }

    /// Throws if this server cannot admit controllers.
    func controllerDetails(secret: Token, _ settings: ServerSettings) throws -> JoinAnswer.Controller {
        let policy = SharedSettings(policyOf: settings).policyLines().joined(separator: "\n")
        guard policy.utf8.count <= Self.policyLimit else {
            throw EnrolmentError(
                .refused, "server.clients is too large to pass on: move it to the cluster with gotunnelctl settings edit")
        }
        let kubeconfig = try settings.kubernetes.map {
            try self.configEnvironment.files.read($0.kubeconfig, limit: Self.kubeconfigLimit)
        }
        let ownServices = settings.services.filter { settings.kubernetes == nil || $0.name != ServiceSettings.apiserverName }
        let toCopy = [
            ("server.services", !ownServices.isEmpty),
            ("server.tokens", !settings.tokens.isEmpty), ("server.tls.client_ca", settings.tls?.clientCA != nil),
        ]
        var controller = JoinAnswer.Controller(
            clusterSecret: secret.reveal(), peers: self.shared.peerAddresses.map(\.text),
            kubeconfig: kubeconfig.map { String(decoding: $0.bytes, as: UTF8.self) }, settingsToCopy: toCopy.filter(\.1).map(\.0))
        controller.policy = policy
        controller.clusterCIDRs = settings.kubernetes?.clusterCIDRs.map(\.description)
        if let kubernetes = settings.kubernetes, kubernetes.nodeNetwork.isEnabled {
            controller.nodeCIDR = "\(kubernetes.nodeCIDR)"
            controller.allowedPorts = kubernetes.nodeNetwork.allowedPorts.map(\.description)
            let apiserver = settings.services.first { $0.name == ServiceSettings.apiserverName && $0.health.kind == .tcp }
            controller.apiserverTarget = apiserver?.targets.first?.hostPort?.description
        }
        if self.shared.directory.leadership?.engine == .etcd, let etcd = settings.cluster?.etcd {
            controller.etcd = try EtcdProfile(etcd, in: self.configEnvironment)
        }
        return controller
    }

    private func enrolledKey(of peer: AuthenticatedPeer) throws -> AuthenticationKey {
        let name = peer.hello.name
        guard let key = peer.token?.key, let enrolled = self.shared.enrolment.worker(name), enrolled.accepts(key) else {
            throw EnrolmentError(
                .refused, "\(name) did not join by invitation: remove its credential from the servers' configuration")
        }
        return key
    }

    private func leave(_ peer: AuthenticatedPeer) async throws {
        let key = try self.enrolledKey(of: peer)
        _ = try await self.writer.commit { $0.leave(peer.hello.name, credential: key) }
    }

    private func completeReplacement(_ peer: AuthenticatedPeer) async throws -> LinkResponse {
        let key: AuthenticationKey = try self.enrolledKey(of: peer)
        guard try await self.writer.commit({ $0.completeReplacement(of: peer.hello.name, by: key) }) else {
            return LinkResponse()
        }
        self.shared.logger.notice(
            "worker's token was replaced", metadata: ["client": "\(peer.hello.name)", "token": "\(key.tokenID)"])
        return LinkResponse(body: ByteBuffer(integer: UInt8(1)))
    }

    private func sessions(of peer: AuthenticatedPeer) throws -> LinkResponse {
        _ = try self.enrolledKey(of: peer)
        let directory = self.shared.directory
        let name = peer.hello.name
        let records = directory.holders(of: name).map(\.record) + [directory.ownRecord(of: name)].compactMap(\.self)
        let sessions = records.map { WorkerSession(instance: "\($0.instance)", address: $0.address) }
        return LinkResponse(body: ByteBuffer(bytes: try JSONEncoder().encode(sessions)))
    }

    private func callBack(_ peer: AuthenticatedPeer, tag: UInt32?) async throws -> LinkResponse {
        _ = try self.enrolledKey(of: peer)
        let answer: CallBack = await CallBack(dialling: peer.hello.name, tag: tag, from: self.shared)
        return LinkResponse(body: ByteBuffer(bytes: try JSONEncoder().encode(answer)))
    }

    private func tryOverlay(_ peer: AuthenticatedPeer) async throws -> LinkResponse {
        _ = try self.enrolledKey(of: peer)
        let name: String = peer.hello.name
        // Each trial has other machines trace packets, so a worker gets one at a time.
        guard self.triedWorkers.withLock({ $0.insert(name).inserted }) else {
            throw EnrolmentError(.unanswered, "another trial of \(name) is running")
        }
        defer { self.triedWorkers.withLock { _ = $0.remove(name) } }
        let trial: OverlayTrial = await OverlayProber(shared: self.shared, inquiries: self.inquiries).trial(of: name)
        return LinkResponse(body: ByteBuffer(bytes: try JSONEncoder().encode(trial)))
    }

    private func passTrial(_ peer: AuthenticatedPeer) async throws -> LinkResponse {
        _ = try self.enrolledKey(of: peer)
        try await self.writer.commit { $0.passTrial(of: peer.hello.name) }
        return LinkResponse()
    }

    /// Runs until it is cancelled.
    func maintainRecords() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.rotation.catchUpWithRemovals() }
            tasks.addTask { await self.forgetOldAddresses() }
            await self.maintainOwnRecords()
        }
    }

    /// On the leader, deletes the records of the addresses and blocks that have left their quarantine, and of old removals.
    private func forgetOldAddresses() async {
        while await Task.pause(for: Self.sweepInterval) {
            guard self.shared.directory.leadership?.role == .leader else { continue }
            await self.forgetRemovals()
            await self.sweepBlocks()
            var queue = self.shared.enrolment.records.addressesOutOfQuarantine(at: .now())[...]
            while !queue.isEmpty, !Task.isCancelled,
                // If this fails, the next sweep finds them again.
                let count = try? await self.writer.commit({ [queue] in $0.forgetAddresses(queue) })
            {
                queue = queue.dropFirst(count)
            }
        }
    }

    private func sweepBlocks() async {
        var preview = RecordTransaction(self.shared.enrolment.records, now: .now())
        _ = preview.sweepBlocks()
        guard preview.changesRecords else { return }
        // If this fails, the next sweep finds them again.
        while !Task.isCancelled, let isDone = try? await self.writer.commit({ $0.sweepBlocks() }), !isDone {}
    }

    private func forgetRemovals() async {
        let online: Set<String> = self.shared.directory.clientNames
        let names: [String] = self.shared.enrolment.records.obsoleteRemovals(at: .now(), isOnline: online.contains)
        // If this fails, the next sweep finds them again.
        if !names.isEmpty { try? await self.writer.commit { $0.forgetRemovals(of: names) } }
    }

    /// Makes this server a voter if it has joined by invitation, once, and publishes its key and its retired secrets.
    private func maintainOwnRecords() async {
        let name = self.shared.name
        let store = self.shared.enrolment
        for await _ in store.changes.stream {
            while true {
                await self.rotation.abandonSecret(ifRetiredIn: store.records)
                let retired: [String] = self.rotation.unpublishedRetirements
                let isJoining = store.contains(RecordKind.controller.key(name))
                let key = self.rotation.unpublishedKey
                let leadership: Leadership? = self.shared.directory.leadership
                let isBack: Bool = store.contains(FormerController.key(name)) && leadership?.voters.contains(self.voter) ?? false
                guard isJoining || isBack || key != nil || !retired.isEmpty else { break }
                if leadership?.role == .learner {
                    // The loop repeats this until the records show it.
                    if isJoining, (try? await self.shared.cluster.administer(.addVoter(name))) == .done {
                        self.shared.logger.notice("this server has become a voter")
                    }
                } else if leadership?.leader != nil {
                    // The loop repeats this until the records show it.
                    try? await self.writer.commit { transaction in
                        if isJoining { transaction.completeJoin(ofController: name) }
                        if isBack { transaction.reinstate(controller: name) }
                        if let key { transaction.publish(key, of: name) }
                        transaction.retire(secrets: retired)
                    }
                }
                guard await Task.pause(for: .milliseconds(200)) else { return }
            }
        }
    }
}

extension SharedState {
    /// Off the node network, only the egress selector leads to a Node.
    func makesNodes(offNodeNetwork: Bool) -> Bool {
        self.settings.current.kubernetes != nil && (!offNodeNetwork || self.settings.current.egress != nil)
    }

    /// Where clients dial the servers, this one first. A server that advertises nothing for clients is dialled as its peers do.
    var clientAddresses: [PeerAddress] {
        let settings = self.settings.current
        let own = settings.advertise.isEmpty ? self.ownPeerAddresses : []
        return (own + self.servers.peers.servers.flatMap(\.addresses)).distinct
    }

    /// An ordinary Node tries the controllers' InternalIPs first, because a router may not forward their public addresses from
    /// the inside.
    func clientAddresses(for place: WorkerPlace) -> [PeerAddress] {
        guard place.nodeIP != nil, let table = self.routing.nodes?.current else { return self.clientAddresses }
        let others: [NodeAddress] = table.owners.compactMap { if case .server(_, true) = $0.value { $0.key } else { nil } }
        let internalIPs: [IPAddress] = [table.assignment?.controller?.internalIP].compactMap(\.self) + others.sorted().map(\.ip)
        let port: Int = self.settings.current.address.port
        return (internalIPs.compactMap { HostPort(host: .address($0), port: port)?.peerAddress } + self.clientAddresses).distinct
    }

    /// Where servers dial each other, this one first.
    var peerAddresses: [PeerAddress] {
        (self.ownPeerAddresses + self.directory.otherServers.filter { $0.member.state != .left }.flatMap(\.member.addresses))
            .distinct
    }

    private var ownPeerAddresses: [PeerAddress] {
        let settings = self.settings.current
        guard settings.clusterAddresses.isEmpty else { return settings.clusterAddresses }
        return ["0.0.0.0", "::"].contains(settings.address.host.description) ? [] : [settings.address.peerAddress]
    }
}
