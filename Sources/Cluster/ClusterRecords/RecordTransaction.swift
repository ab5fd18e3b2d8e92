import ClusterAPI
import Identity
import Support
import TunnelWire

/// The rules for changing the cluster's records: enrolments, node addresses, settings and rotations. Sans-IO.
///
/// An operation decides on a snapshot of the records, which may be stale, and leaves in `writes` all that it read and changed. Its
/// result, a refusal too, holds only once the cluster has accepted those writes.
package struct RecordTransaction {
    let records: Records
    private let voters: Set<ServerName>
    let now: Timestamp
    private var touched: [String: RecordWrite] = [:]

    /// Records that one operation deletes or adds in bulk.
    static let batchLimit = RecordLimits.transaction - 3
    /// Holds the id of the invitation that `gotunnelctl init` has made.
    private static let initialInvitationKey: String = "init/invitation"

    package init(_ records: Records, voters: Set<ServerName> = [], now: Timestamp) {
        self.records = records
        self.voters = voters
        self.now = now
    }

    package var writes: [RecordWrite] { self.touched.values.sorted { $0.key < $1.key } }

    package mutating func invite(_ invitation: InvitationRecord) throws(EnrolmentError) {
        let terms = invitation.terms
        if terms.names.isExact, !invitation.replaces { try self.expectUnused(terms.names.description, by: terms.role) }
        try self.expectAvailable(invitation.place, for: terms.names.description)
        let now = self.now
        _ = self.deleteInvitations { $0.isObsolete(at: now) }
        let key = RecordKind.invitation.key(invitation.key.tokenID)
        guard self.read(key) == nil else { throw EnrolmentError(.refused, "an invitation with this id exists: try again") }
        try self.add(key, invitation.bytes)
    }

    /// Stores the invitation only the first time. Returns that first one, if it still exists.
    package mutating func inviteOnce(_ invitation: InvitationRecord) throws(EnrolmentError) -> InvitationRecord? {
        if let id = self.read(Self.initialInvitationKey) {
            return InvitationRecord(self.read(RecordKind.invitation.key(String(decoding: id, as: UTF8.self))))
        }
        try self.invite(invitation)
        self.write(Self.initialInvitationKey, Array(invitation.key.tokenID.utf8))
        return invitation
    }

    /// Succeeds again for the same credential, even if the invitation is used up or has expired within the last day.
    /// - Parameters:
    ///   - key: the one that the machine has proved to hold.
    ///   - currentID: of the token that the worker uses now, which then stays valid until `completeReplacement`.
    package mutating func join(
        _ name: String, invitation key: AuthenticationKey, credential: AuthenticationKey, keeping currentID: String? = nil
    ) throws(EnrolmentError) -> MachineRole {
        let invitationKey = RecordKind.invitation.key(key.tokenID)
        guard var invitation = InvitationRecord(self.read(invitationKey)), invitation.key == key else {
            throw Self.refusal("the invitation has been revoked")
        }
        let terms = invitation.terms
        let machineKey = (terms.role == .worker ? RecordKind.worker : .controller).key(name)
        guard terms.names.matches(name) else { throw Self.refusal("the invitation is for \(terms.names), not for \(name)") }
        let old = MachineRecord(self.read(machineKey))
        if old?.accepts(credential) == true, !invitation.isObsolete(at: self.now) { return terms.role }
        guard invitation.usesLeft > 0 else { throw Self.refusal("the invitation has already been used") }
        guard self.now < terms.expires else { throw Self.refusal("the invitation expired at \(terms.expires)") }
        if !invitation.replaces { try self.expectUnused(name, by: terms.role) }
        let kept: AuthenticationKey? = terms.role == .worker ? currentID.flatMap { old?.key(withID: $0) } : nil
        var machine = MachineRecord(key: kept ?? credential, since: self.now)
        machine.nextKey = kept == nil ? nil : credential
        machine.ephemeralSeconds = invitation.ephemeralSeconds
        machine.place = invitation.place
        try self.expectAvailable(machine.place, for: name)
        try self.add(machineKey, machine.bytes)
        invitation.usesLeft -= 1
        self.write(invitationKey, invitation.bytes)
        return terms.role
    }

    /// Ends the token that `credential` replaces. False if there is none.
    package mutating func completeReplacement(of name: String, by credential: AuthenticationKey) -> Bool {
        let key: String = RecordKind.worker.key(name)
        guard var worker = MachineRecord(self.read(key)), worker.nextKey == credential else { return false }
        worker.key = credential
        worker.nextKey = nil
        self.write(key, worker.bytes)
        return true
    }

    /// What one transaction of a revocation has deleted.
    package struct Revocation: Equatable, Sendable {
        package var isWorker = false
        /// Whether an address of the node network was released. A client with a hand-written credential can have one too.
        package var hadAddress = false
        /// Only those that were usable.
        package var invitations = 0
        /// If false, more invitations are left than fit into a transaction, and the worker has not been deleted yet.
        package var isComplete = true

        package init() {}
    }

    /// Deletes the invitations that have this name as their pattern or id. The worker of this name comes last, so that it
    /// cannot join again in between.
    package mutating func revoke(_ name: String) -> Revocation {
        var revocation = Revocation()
        (revocation.invitations, revocation.isComplete) = self.deleteInvitations {
            $0.terms.names.description == name || $0.key.tokenID == name
        }
        guard revocation.isComplete else { return revocation }
        revocation.isWorker = self.read(RecordKind.worker.key(name)) != nil
        self.write(RecordKind.worker.key(name), nil)
        revocation.hadAddress = self.releaseAddress(ofWorker: name)
        return revocation
    }

    /// What `revoke` would delete in all of its transactions.
    package func previewRevocation(of name: String) -> Revocation {
        var revocation = Revocation()
        revocation.isWorker = self.records.worker(name) != nil
        revocation.hadAddress = NodeAddressRecord(self.records[RecordKind.node.key(name)]).map { $0.released == nil } ?? false
        revocation.invitations = self.records.invitations.count {
            ($0.terms.names.description == name || $0.key.tokenID == name) && self.records.isUsable($0, at: self.now)
        }
        return revocation
    }

    /// Revokes a worker, unless another machine has taken its name since.
    @discardableResult
    package mutating func leave(_ name: String, credential: AuthenticationKey) -> Bool {
        let key = RecordKind.worker.key(name)
        guard MachineRecord(self.read(key))?.accepts(credential) == true else { return false }
        self.write(key, nil)
        self.releaseAddress(ofWorker: name)
        return true
    }

    /// The controller has become a voter, or has been removed.
    package mutating func completeJoin(ofController name: String) { self.write(RecordKind.controller.key(name), nil) }

    /// Enrols a worker from a backup. False if the name is enrolled, which is kept.
    package mutating func restore(_ name: String, _ worker: MachineRecord) throws(EnrolmentError) -> Bool {
        guard self.read(RecordKind.worker.key(name)) == nil else { return false }
        try self.add(RecordKind.worker.key(name), worker.bytes)
        return true
    }

    private mutating func expectUnused(_ name: String, by role: MachineRole) throws(EnrolmentError) {
        let isUsed = role == .worker ? self.read(RecordKind.worker.key(name)) != nil : self.voters.contains(name)
        guard isUsed else { return }
        let flags = role == .worker ? "--replace" : "--controller --replace"
        throw EnrolmentError(
            .refused, "the \(role) \(name) has already joined: to replace it, use gotunnelctl invite \(name) \(flags)")
    }

    /// Returns how many usable ones were deleted, and whether none is left.
    mutating func deleteInvitations(where isSelected: (InvitationRecord) -> Bool) -> (usable: Int, isComplete: Bool) {
        let selected = self.records.invitations.filter(isSelected)
        let batch = selected.prefix(Self.batchLimit)
        for invitation in batch { self.write(RecordKind.invitation.key(invitation.key.tokenID), nil) }
        return (batch.count { self.records.isUsable($0, at: self.now) }, batch.count == selected.count)
    }

    private static func refusal(_ reason: String) -> EnrolmentError {
        EnrolmentError(.refused, "\(reason): get a new one with gotunnelctl invite")
    }

    // MARK: Records

    mutating func read(_ key: String) -> [UInt8]? {
        let write = self.touched[key] ?? RecordWrite(key: key, expected: self.records[key], value: self.records[key])
        self.touched[key] = write
        return write.value
    }

    mutating func write(_ key: String, _ value: [UInt8]?) {
        self.touched[key] = RecordWrite(key: key, expected: self.records[key], value: value)
    }

    mutating func add(_ key: String, _ value: [UInt8]) throws(EnrolmentError) {
        guard value.count <= RecordLimits.value else {
            throw EnrolmentError(.refused, "the name and the address are too long to be stored together: shorten one")
        }
        guard self.records[key] != nil || self.records.byteCount < RecordLimits.total else {
            throw EnrolmentError(
                .refused, "the cluster cannot store more workers and invitations: revoke some, or use certificates")
        }
        self.write(key, value)
    }
}
