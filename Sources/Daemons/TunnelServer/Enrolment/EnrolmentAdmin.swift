import AdminModel
import ClusterAPI
import ClusterRecords
import Enrolment
import Identity
import NIOCore
import Settings
import Support
import TunnelWire

/// The operator's side of enrolment.
struct EnrolmentAdmin: AdminEnrolment {
    let service: EnrolmentService
    let shared: SharedState
    let settings: SettingsAdmin
    let dialer: NIOLoopBound<WorkerDialer>

    func list() -> EnrolmentList {
        let records = self.shared.enrolment.records
        let now = Timestamp.now()
        let workers = records.names(of: .worker).compactMap { name in
            records.worker(name).map { EnrolmentList.Worker(name, $0) }
        }
        let usable = records.invitations.filter { records.isUsable($0, at: now) && self.service.honours($0) }
        return EnrolmentList(workers: workers, invitations: usable.map(InvitationRow.init))
    }

    func invite(_ request: InviteRequest) async throws -> InviteResult {
        let (terms, uses) = try Self.terms(of: request)
        if terms.role == .worker, terms.names.isExact,
            case .refused(let reason) = self.shared.rules.current.policy.mayConnect(client: "\(terms.names)")
        {
            throw AdminError(409, reason)
        }
        var rng = SystemRandomNumberGenerator()
        let key = AuthenticationKey(Token.generate(using: &rng), for: .invitation)
        var draft = InvitationRecord(terms: terms, key: key, usesLeft: uses, replaces: request.replace ?? false)
        if terms.role == .controller { draft.issuer = try self.issuer(of: key) }
        draft.ephemeralSeconds = try self.ephemeralSeconds(of: request)
        draft.place = try self.place(of: request, terms)
        draft.nodeAddress = try self.nodeAddressTerm(of: request, terms)
        let record = draft
        try await self.expectWayToFirstWorker(invitedBy: record)
        let isDialled: Bool = (record.place.dial ?? record.worker.flatMap(self.shared.enrolment.worker)?.place.dial) != nil
        guard isDialled || !self.addresses(for: record).isEmpty else {
            throw AdminError(
                409, "this server does not know the address that other machines dial: set server.advertise and reload")
        }
        let dryRun = request.dryRun ?? false
        let stored: InvitationRecord? = try await self.service.writer.administer(dryRun: dryRun) {
            transaction throws(EnrolmentError) in
            request.initial == true ? try transaction.inviteOnce(record) : try transaction.invite(record)
        }
        if dryRun { return InviteResult(string: "", invitation: InvitationRow(stored?.key == key ? stored ?? record : record)) }
        guard let stored, stored.key == key else {
            guard let stored, stored.isOpen(at: .now()), self.service.honours(stored) else {
                throw AdminError.notFound("the initial invitation is no longer open")
            }
            var result: InviteResult = self.result(for: stored)
            result.existed = true
            return result
        }
        self.shared.logger.notice(
            "invitation was created",
            metadata: ["invitation": "\(key.tokenID)", "role": "\(terms.role)", "names": "\(terms.names)", "uses": "\(uses)"])
        return self.result(for: stored)
    }

    private func addresses(for invitation: InvitationRecord) -> [PeerAddress] {
        let peers: [PeerAddress] = invitation.terms.role == .controller ? self.shared.peerAddresses : []
        return (peers + self.shared.clientAddresses(for: invitation.place)).distinct
    }

    private func ephemeralSeconds(of request: InviteRequest) throws -> UInt32? {
        guard let seconds = request.ephemeralSeconds else { return nil }
        if request.controller ?? false { throw AdminError(400, "only workers can be ephemeral") }
        guard seconds >= 1, seconds <= 365 * 86_400 else { throw AdminError(400, "ephemeral must be from 1 second to 365 days") }
        return UInt32(seconds.rounded(.up))
    }

    private func result(for record: InvitationRecord) -> InviteResult {
        let isOff: Bool = self.isOffNodeNetwork(record)
        var invitation = Invitation(
            terms: record.terms, key: record.key, cluster: self.shared.proof.party.cluster,
            isKubernetes: self.shared.makesNodes(offNodeNetwork: isOff),
            hasPodNetwork: !isOff && self.shared.settings.current.kubernetes?.hasPodNetwork ?? false,
            addresses: record.place.dial == nil ? self.addresses(for: record) : [])
        invitation.place = record.place
        invitation.hasNodeNetwork = self.shared.routing.nodes != nil && !isOff
        invitation.lacksEgress = invitation.hasNodeNetwork && self.shared.settings.current.egress == nil
        return InviteResult(string: invitation.text, invitation: InvitationRow(record))
    }

    private func issuer(of invitation: AuthenticationKey) throws -> InvitationRecord.Issuer {
        do {
            let secret = try self.service.clusterSecret()
            let settings = self.shared.settings.current
            _ = try self.service.controllerDetails(secret: secret, settings)
            return InvitationRecord.Issuer(
                settings.name, of: invitation, secret: AuthenticationKey(secret, for: .clusterSecret),
                policy: PolicyDigest(settings))
        } catch {
            throw AdminError(409, "\(error)")
        }
    }

    private static func terms(of request: InviteRequest) throws -> (InvitationTerms, uses: UInt32) {
        let role = request.controller == true ? MachineRole.controller : .worker
        guard let text = request.name ?? (role == .controller ? "*" : nil) else {
            throw AdminError(400, "missing name: give the worker's host name, or a pattern such as worker-*")
        }
        guard let names = try? NamePattern(text), !names.isExact || Names.processName(text) != nil else {
            throw AdminError(
                400, "\"\(PrintableText.clean(text, limit: 80))\" is neither a host name nor a pattern such as worker-*")
        }
        let uses = request.uses ?? 1
        let seconds = request.ttlSeconds ?? 3_600
        guard (1...100_000).contains(uses) else { throw AdminError(400, "uses must be between 1 and 100000") }
        guard uses == 1 || !names.isExact else {
            throw AdminError(400, "more than one use needs a name pattern, such as worker-*")
        }
        guard seconds > 0, seconds <= 365 * 86_400 else {
            throw AdminError(400, "the ttl must be more than 0 and at most 365 days")
        }
        let expires = Timestamp(milliseconds: Timestamp.now().milliseconds + Int64(seconds * 1_000))
        return (InvitationTerms(role: role, names: names, expires: expires), UInt32(uses))
    }

    func revoke(_ text: String, dryRun: Bool) async throws -> ActionResult {
        guard let name = try? NamePattern(text).description else {
            throw AdminError(400, "\"\(PrintableText.clean(text, limit: 80))\" is not a valid name")
        }
        var isWorker = false
        var hadAddress = false
        var invitations = 0
        var isComplete = false
        while !isComplete {
            let part = try await self.service.writer.administer(dryRun: dryRun) {
                dryRun ? $0.previewRevocation(of: name) : $0.revoke(name)
            }
            isWorker = isWorker || part.isWorker
            invitations = invitations + part.invitations
            hadAddress = hadAddress || part.hadAddress
            // This server's copy may have lacked an invitation, which it has now that its own write is committed.
            isComplete = dryRun || (part.isComplete && !part.isWorker && part.invitations == 0)
        }
        guard isWorker || invitations > 0 else {
            if hadAddress {
                return ActionResult(messages: ["\(name) is not enrolled; its node address \(dryRun ? "would be" : "is") released"]
                )
            }
            let plan = RemovalPlan(name: name, own: self.shared.name, view: await self.shared.cluster.view())
            if name == plan.own {
                throw AdminError.notFound("\(name) is this controller, not a worker; to remove it, run gotunnelctl leave")
            }
            if plan.isController {
                throw AdminError.notFound("\(name) is a controller, not a worker; to remove it, run gotunnelctl remove \(name)")
            }
            throw AdminError.notFound(
                "\(name) is neither an enrolled worker nor an open invitation (see gotunnelctl enrolment list); "
                    + "remove a hand-written token or certificate from the servers' configuration")
        }
        if !dryRun {
            self.shared.logger.notice("enrolment was revoked", metadata: ["client": "\(name)", "invitations": "\(invitations)"])
        }
        let (one, several) = dryRun ? ("would be", "would be") : ("is", "are")
        let worker = isWorker ? ["the worker \(name) \(one) revoked"] : []
        let cancelled =
            invitations == 1 ? "1 open invitation \(one) cancelled" : "\(invitations) open invitations \(several) cancelled"
        let confirmation = dryRun ? nil : await Confirmation.collect(from: self.shared.cluster)
        var messages: [String] = worker + (invitations > 0 ? [cancelled] : [])
        messages += confirmation?.messages(consequence: "may still accept \(name)") ?? []
        if let split = self.shared.split.current.status { messages.append("\(split.message); see gotunnelctl doctor") }
        if isWorker { messages += self.shared.enrolment.records.waysBack(for: name, as: .worker, at: .now()) }
        return ActionResult(messages: messages)
    }

}

extension Records {
    /// Describes the open invitations with which a machine could join again.
    func waysBack(for name: String, as role: MachineRole, at now: Timestamp) -> [String] {
        let open: [InvitationRecord] = self.invitations.filter {
            $0.terms.role == role && $0.isOpen(at: now) && !$0.terms.names.isExact && $0.terms.names.matches(name)
        }
        return Set(open.map(\.terms.names.description)).sorted().prefix(10).map {
            "an open invitation for \($0) also admits \(name): to cancel it, run gotunnelctl revoke '\($0)'"
        }
    }
}
