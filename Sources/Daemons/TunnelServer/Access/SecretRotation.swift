import AdminModel
import ClusterAPI
import ClusterRecords
import Daemon
import Identity
import Logging
import NIOCore
import ServerFiles
import Settings
import StateFiles
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// `gotunnelctl cluster rotate-secret`, on the server that runs it and on the others.
///
/// A removed server knows the old secret and can read the records, so the new secret is sent only over request links that the two
/// servers' own keys authenticate. The server that rotates pushes each step to the voters; one that was down fetches the last.
final class SecretRotation: Sendable {
    private let settings: Live<ServerSettings>
    private let cluster: any ClusterEngine
    private let directory: ClusterDirectory
    private let logger: Logger
    private let store: RecordStore
    private let access: AccessEnforcer
    private let writer: RecordWriter
    /// Shared with reloads, which replace the credentials too.
    private let turns: SerialQueue
    /// Nil unless this server's peers are authenticated by a cluster secret.
    private let key: PeerKey?
    private let voter: Voter
    private let isRotating = Atomic(false)
    private let fetching = Mutex<(isBusy: Bool, lastRefusal: String?)>((false, nil))

    private static let timeout = Duration.seconds(5)
    /// The server that removes a controller rotates by itself within this time, if it can.
    private static let catchUpInterval: Duration = .seconds(10)
    /// The answer to a removed server that asks for the secret.
    private static let removalNotice: [UInt8] = Array("removed".utf8)

    init(
        settings: Live<ServerSettings>, cluster: any ClusterEngine, directory: ClusterDirectory, logger: Logger,
        store: RecordStore, access: AccessEnforcer, writer: RecordWriter, turns: SerialQueue, key: PeerKey?, voter: Voter
    ) {
        self.settings = settings
        self.cluster = cluster
        self.directory = directory
        self.logger = logger
        self.store = store
        self.access = access
        self.writer = writer
        self.turns = turns
        self.key = key
        self.voter = voter
    }

    // MARK: Keys

    /// What this server has to add to the records; nil if nothing.
    var unpublishedKey: ServerKeyRecord? {
        let records = self.store.records
        guard let key = self.key, self.isVoter(self.voter) else { return nil }
        let record = ServerKeyRecord(id: self.voter.id, publicKey: key.publicKey)
        return records.serverKey(self.voter.name) == record ? nil : record
    }

    /// What authenticates a request link with this voter; nil for any other server.
    func key(sharedWith name: ServerName) -> AuthenticationKey? {
        guard let record = self.store.records.serverKey(name),
            self.isVoter(Voter(name: name, id: record.id))
        else { return nil }
        return self.key?.authenticationKey(with: record.publicKey)
    }

    /// The same for a server that dials this one, which may have been removed while it was down.
    func key(ofDialer name: ServerName) -> AuthenticationKey? { self.key(sharedWith: name) ?? self.key(ofRemoved: name) }

    private func key(ofRemoved name: ServerName) -> AuthenticationKey? {
        let records: Records = self.store.records
        guard let record = records.departedKey(name), records.hasRemoved(Voter(name: name, id: record.id)) else { return nil }
        return self.key?.authenticationKey(with: record.publicKey)
    }

    // MARK: Retired secrets

    /// The digests that this server has to add to the records.
    var unpublishedRetirements: [String] {
        let records: Records = self.store.records
        guard self.isVoter(self.voter) else { return [] }
        return self.access.credentials.current.rotated?.retired.filter { records[RecordKind.retired.key($0)] == nil } ?? []
    }

    /// A server that has lost `cluster-secrets.json` falls back on its configured secret, which a removed server knows.
    func abandonSecret(ifRetiredIn records: Records) async {
        let isRetired: @Sendable (Token) -> Bool = { records[RecordKind.retired.key(RotatedSecrets.digest($0))] != nil }
        guard let current = self.access.credentials.current.clusterSecrets.first, isRetired(current) else { return }
        do {
            try await self.turns.run { [self] in
                let old: ServerCredentials = self.access.credentials.current
                guard let secret = old.clusterSecrets.first, isRetired(secret) else { return }
                var rng = SystemRandomNumberGenerator()
                let rotated = RotatedSecrets(
                    isolatedWith: Token.generate(using: &rng), replacing: old.configuredSecrets.filter(isRetired),
                    after: old.rotated)
                await self.access.use(self.settings.current, try old.using(rotated))
                self.logger.error(
                    "the cluster secret was retired by a rotation, and is no longer used",
                    metadata: ["mend": "unless a peer hands out the new one, see \"Lost data\" in docs/tasks/etcd.md"])
                // If this fails, the next start finds the same record.
                try await DiskAccess.run { try rotated.save(directory: self.settings.current.stateDirectory) }
            }
        } catch {
            self.logger.error("cannot replace the retired cluster secret for good", metadata: ["reason": "\(error)"])
        }
    }

    // MARK: Rotating

    /// Rotates after a removal, unless that would lock out a server that the operator may still want.
    func rotateAfterRemoval() async throws {
        let view: ClusterView = await self.cluster.view()
        let records: Records = self.store.records
        let plan = RotationPlan(on: self.voter.name, view, records, force: false)
        let listed: [ServerName] = plan.lockedOut.filter { name in view.members.contains { $0.name == name } }
        let joining: [ServerName] = records.names(of: .controller).filter { view.leadership?.voters.voter(named: $0) == nil }
        let waitedFor: ServerName? = (listed + joining + plan.keyless).first { name in
            if case .removed? = records.formerController(name)?.fate { joining.contains(name) } else { true }
        }
        if let name = waitedFor {
            throw AdminError(
                409,
                "that would lock out \(name), which is not a running voter. If it is gone or none of yours, run gotunnelctl remove "
                    + "\(name); else start it, and finish its join or run gotunnelctl cluster add \(name)")
        }
        _ = try await self.rotate(force: false)
    }

    /// On the leader, makes up for a rotation that was not possible at a removal. Runs until it is cancelled.
    func catchUpWithRemovals() async {
        var seen: String?
        while await Task.pause(for: Self.catchUpInterval) {
            let due: String? = self.store.records.rotationIsDue
            defer { seen = due }
            guard due != nil, due == seen, self.key != nil, self.directory.leadership?.role == .leader else { continue }
            // The servers' findings say that it is still due.
            try? await self.rotateAfterRemoval()
        }
    }

    func rotate(force: Bool) async throws -> ActionResult {
        guard self.key != nil else {
            throw AdminError(409, "the servers authenticate each other with certificates, not with a secret")
        }
        guard !self.isRotating.exchange(true, ordering: .acquiring) else {
            throw AdminError(503, "a rotation is already in progress")
        }
        defer { self.isRotating.store(false, ordering: .releasing) }
        _ = try await self.plan(force: force)
        let removed: String? = self.store.records.rotationIsDue
        let known = self.access.credentials.current.rotated?.current.generation ?? 0
        let generation = try await self.writer.administer { $0.beginRotation(after: known) }
        let plan = try await self.planWithKeys(force: force)
        let members = Set(plan.recipients.map(\.name) + plan.keyless)
        while try await !self.writer.administer({ $0.forgetControllers(except: members) }) {}
        // The voters need each other's keys, and the removal of whoever is locked out.
        _ = await Confirmation.collect(from: self.cluster)
        var rng = SystemRandomNumberGenerator()
        let steps = RotationStep.steps(
            replacing: self.access.credentials.current.clusterSecrets, with: Token.generate(using: &rng), generation: generation,
            recipients: plan.recipients.map(\.publicKey))
        for step in steps {
            // Lets the control links be dialled anew before the old ones are closed.
            if step.step == steps.count { try await Task.sleep(for: .seconds(1)) }
            try await self.push(step, to: plan.recipients)
        }
        let retired: [String] = self.unpublishedRetirements
        if !retired.isEmpty { try await self.writer.administer { $0.retire(secrets: retired) } }
        if let removed { try await self.writer.administer { $0.completeRotation(without: removed) } }
        self.logger.notice("cluster secret was rotated", metadata: ["generation": "\(generation)"])
        return ActionResult(messages: plan.messages(on: self.voter.name))
    }

    private func plan(force: Bool) async throws -> RotationPlan {
        let plan = RotationPlan(
            on: self.voter.name, await self.cluster.view(), self.store.records, force: force)
        if let obstacle = plan.obstacle { throw AdminError(409, obstacle) }
        return plan
    }

    private func planWithKeys(force: Bool) async throws -> RotationPlan {
        _ = await self.cluster.view(within: Self.timeout) { view in
            RotationPlan(on: self.voter.name, view, self.store.records, force: force).awaited.isEmpty
        }
        let plan: RotationPlan = try await self.plan(force: force)
        guard let name = plan.awaited.first else { return plan }
        throw AdminError(503, "\(name) has not published its key: see its log, then repeat the command")
    }

    private func push(_ step: RotationStep, to recipients: [RotationPlan.Recipient]) async throws {
        var current = self.voter.name
        do {
            try await self.adopt(step)
            for recipient in recipients {
                guard let address = recipient.address else { continue }
                current = recipient.name
                let request = LinkRequest(.putSecrets, body: ByteBuffer(bytes: step.encoded))
                // With the key from the plan: the records may have been changed since by a server that is being locked out.
                _ = try await self.send(request, key: self.key?.authenticationKey(with: recipient.publicKey), to: address)
            }
        } catch {
            throw AdminError(
                503, "the rotation stopped at \(current) (\(error)), and the old secret may still work: repeat the command")
        }
    }

    private func send(_ request: LinkRequest, key: AuthenticationKey?, to address: PeerAddress) async throws -> ByteBuffer {
        guard let key else { throw RequestRefusal("its key is unknown") }
        let link = RequestLink(
            name: self.voter.name, role: .server, credential: .token(key), tls: self.access.credentials.current.peerTLS)
        return try await link.send(request, host: address.host, port: Int(address.port), timeout: Self.timeout).body
    }

    // MARK: Following

    private func isVoter(_ voter: Voter) -> Bool { self.directory.leadership?.voters.contains(voter) ?? false }

    /// Stores the step, and returns when the links that it forbids are closed.
    private func adopt(_ step: RotationStep) async throws {
        try await self.turns.run { [self] in
            let settings = self.settings.current
            let old = self.access.credentials.current
            // This server may have fetched the step just before it was pushed here.
            if step == old.rotated?.current { return }
            guard step.isLater(than: old.rotated?.current) else { throw RequestRefusal("a later rotation has begun") }
            let rotated = RotatedSecrets(step, replacing: old.configuredSecrets, after: old.rotated)
            let credentials = try old.using(rotated)
            try await DiskAccess.run { try rotated.save(directory: settings.stateDirectory) }
            await self.access.use(settings, credentials)
            self.store.changes.continuation.yield()
            self.logger.notice(
                "cluster secret changed", metadata: ["generation": "\(step.generation)", "step": "\(step.step)"])
        }
    }

    func respond(to request: LinkRequest, from peer: AuthenticatedPeer) async throws -> LinkResponse {
        let name = peer.hello.name
        if request.kind == .getSecrets, let key = peer.token?.key, key == self.key(ofRemoved: name) {
            return LinkResponse(body: ByteBuffer(bytes: Self.removalNotice))
        }
        guard peer.hello.role == .server, let key = peer.token?.key, key == self.key(sharedWith: name),
            let publicKey = self.store.records.serverKey(name)?.publicKey
        else { throw RequestRefusal("only a voter may ask this, with its own key") }
        guard request.kind == .getSecrets else {
            guard let step = RotationStep(decoding: Array(request.body.readableBytesView)) else {
                throw RequestRefusal("invalid secrets")
            }
            try await self.adopt(step)
            return LinkResponse()
        }
        let credentials = self.access.credentials.current
        // A secret from the configuration is never handed out: the operator may have changed it to lock this very server out.
        guard let rotated = credentials.rotated, rotated.isInEffect(for: credentials.configuredSecrets),
            rotated.current.isFor(publicKey: publicKey)
        else { throw RequestRefusal("\(self.voter.name) has no rotated secret for \(name)") }
        return LinkResponse(body: ByteBuffer(bytes: rotated.current.encoded))
    }

    /// A peer has rejected the cluster secret, so this server may have missed a rotation.
    func fetch(from name: ServerName, at address: PeerAddress) {
        guard let key = self.key(sharedWith: name) else { return }
        let wasBusy: Bool = self.fetching.withLock { fetching in
            defer { fetching.isBusy = true }
            return fetching.isBusy
        }
        guard !wasBusy else { return }
        Task {
            defer { self.fetching.withLock { $0.isBusy = false } }
            do {
                let body = try await self.send(LinkRequest(.getSecrets), key: key, to: address)
                guard !body.readableBytesView.elementsEqual(Self.removalNotice) else {
                    return self.cluster.post(.removedElsewhere)
                }
                // The peer may be the one that is behind.
                guard let step = RotationStep(decoding: Array(body.readableBytesView)),
                    step.isLater(than: self.access.credentials.current.rotated?.current)
                else { return }
                try await self.adopt(step)
            } catch {
                guard self.fetching.withLock({ $0.lastRefusal }) != "\(error)" else { return }
                self.fetching.withLock { $0.lastRefusal = "\(error)" }
                self.logger.warning(
                    "peer has another cluster secret, and does not hand it out",
                    metadata: [
                        "peer": "\(name)", "reason": "\(error)",
                        "mend": "configure the same secret; if this server was removed, join again with a new invitation",
                    ])
            }
        }
    }
}
