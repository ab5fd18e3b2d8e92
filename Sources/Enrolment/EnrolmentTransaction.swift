import ClusterAPI
import Identity
import Support
import TunnelWire

/// The rules of enrolment, sans-IO. An operation decides on a snapshot of the records, which may be stale, and leaves in `writes`
/// all that it read and changed. Its result, a refusal too, holds only once the cluster has accepted those writes.
package struct EnrolmentTransaction {
    private let records: Records
    private let voters: Set<ServerName>
    private let now: Timestamp
    private let byteCount: Int
    private var touched: [String: RecordWrite] = [:]

    /// How long an expired invitation is kept, so that a join whose answer was lost can be repeated.
    static let retentionMilliseconds: Int64 = 24 * 3_600_000
    /// Invitations that one operation deletes.
    private static let deletionLimit = RecordLimits.transaction - 2

    package init(_ records: Records, voters: Set<ServerName> = [], now: Timestamp) {
        self.records = records
        self.voters = voters
        self.now = now
        self.byteCount = records.byteCount
    }

    package var writes: [RecordWrite] { self.touched.values.sorted { $0.key < $1.key } }

    package mutating func invite(_ invitation: InvitationRecord) throws(EnrolmentError) {
        let terms = invitation.terms
        if terms.names.isExact, !invitation.replaces { try self.expectUnused(terms.names.description, by: terms.role) }
        let obsolete = Timestamp(milliseconds: self.now.milliseconds - Self.retentionMilliseconds)
        _ = self.deleteInvitations { $0.terms.expires < obsolete }
        let key = RecordKind.invitation.key(invitation.key.tokenID)
        guard self.read(key) == nil else { throw EnrolmentError(.refused, "an invitation with this id exists: try again") }
        try self.add(key, invitation.bytes)
    }

    /// Succeeds again for the same credential, even if the invitation is used up or has expired since.
    /// - Parameter invitation: the key that the machine has proved to hold.
    package mutating func join(
        _ name: String, invitation key: AuthenticationKey, credential: AuthenticationKey
    ) throws(EnrolmentError) -> MachineRole {
        let invitationKey = RecordKind.invitation.key(key.tokenID)
        guard var invitation = InvitationRecord(self.read(invitationKey)), invitation.key == key else {
            throw Self.refusal("the invitation has been revoked")
        }
        let terms = invitation.terms
        let machineKey = (terms.role == .worker ? RecordKind.worker : .controller).key(name)
        guard terms.names.matches(name) else { throw Self.refusal("the invitation is for \(terms.names), not for \(name)") }
        if MachineRecord(self.read(machineKey))?.key == credential { return terms.role }
        guard invitation.usesLeft > 0 else { throw Self.refusal("the invitation has already been used") }
        guard self.now < terms.expires else { throw Self.refusal("the invitation expired at \(terms.expires)") }
        if !invitation.replaces { try self.expectUnused(name, by: terms.role) }
        try self.add(machineKey, MachineRecord(key: credential, since: self.now).bytes)
        invitation.usesLeft -= 1
        self.write(invitationKey, invitation.bytes)
        return terms.role
    }

    /// Deletes the worker of this name, and the open invitations that have it as their pattern or id.
    package mutating func revoke(_ name: String) -> (isWorker: Bool, invitations: Int) {
        let isWorker = self.read(RecordKind.worker.key(name)) != nil
        self.write(RecordKind.worker.key(name), nil)
        let now = self.now
        let count = self.deleteInvitations {
            $0.isOpen(at: now) && ($0.terms.names.description == name || $0.key.tokenID == name)
        }
        return (isWorker, count)
    }

    /// A worker revokes itself, unless another machine has taken its name since.
    package mutating func leave(_ name: String, credential: AuthenticationKey) {
        let key = RecordKind.worker.key(name)
        if MachineRecord(self.read(key))?.key == credential { self.write(key, nil) }
    }

    /// The controller has become a voter.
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

    private mutating func deleteInvitations(where isSelected: (InvitationRecord) -> Bool) -> Int {
        let ids = self.records.names(of: .invitation).filter { self.records.invitation($0).map(isSelected) ?? false }
        for id in ids.prefix(Self.deletionLimit) { self.write(RecordKind.invitation.key(id), nil) }
        return min(ids.count, Self.deletionLimit)
    }

    private static func refusal(_ reason: String) -> EnrolmentError {
        EnrolmentError(.refused, "\(reason): get a new one with gotunnelctl invite")
    }

    // MARK: Records

    private mutating func read(_ key: String) -> [UInt8]? {
        let write = self.touched[key] ?? RecordWrite(key: key, expected: self.records[key], value: self.records[key])
        self.touched[key] = write
        return write.value
    }

    private mutating func write(_ key: String, _ value: [UInt8]?) {
        self.touched[key] = RecordWrite(key: key, expected: self.records[key], value: value)
    }

    private mutating func add(_ key: String, _ value: [UInt8]) throws(EnrolmentError) {
        guard self.records[key] != nil || self.byteCount < RecordLimits.total else {
            throw EnrolmentError(
                .refused, "the cluster cannot store more workers and invitations: revoke some, or use certificates")
        }
        self.write(key, value)
    }
}
