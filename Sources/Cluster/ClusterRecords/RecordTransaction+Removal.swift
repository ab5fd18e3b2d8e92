import ClusterAPI
import NIOCore
import Support
import TunnelWire

/// What retiring a machine writes, besides the revocation of a worker and the removal of a vote.
extension RecordTransaction {
    /// Replaces all records of a controller with one that says that it is gone.
    /// - Returns: false if it has to be repeated, because more of its invitations are left.
    package mutating func retire(controller name: String, as former: FormerController) -> Bool {
        if case .removed = former.fate {
            let deletion = self.deleteInvitations(limit: Self.batchLimit - 4) {
                $0.terms.role == .controller && $0.terms.names.description == name
            }
            guard deletion.isComplete else { return false }
            if let key = self.records.serverKey(name) { self.write(RecordKind.departed.key(name), key.bytes) }
        }
        self.completeJoin(ofController: name)
        self.write(RecordKind.server.key(name), nil)
        self.releaseAddress(ofServer: name)
        self.write(FormerController.key(name), former.bytes)
        return true
    }

    /// A controller of this name is a voter again.
    package mutating func reinstate(controller name: String) {
        guard self.voters.contains(name) else { return }
        self.write(FormerController.key(name), nil)
        self.write(RecordKind.departed.key(name), nil)
    }

    package mutating func noteRemoval(ofWorker name: String) {
        var buffer = ByteBuffer()
        buffer.writeTimestamp(self.now)
        self.write(RecordKind.removed.key(name), Array(buffer.readableBytesView))
    }

    /// Deletes as many of these workers' records of removal as fit.
    package mutating func forgetRemovals(of names: [String]) {
        for name in names.prefix(self.room) { self.write(RecordKind.removed.key(name), nil) }
    }
}

extension Records {
    /// Whether a worker was removed, and has not joined since.
    package func hasRemoved(worker name: String) -> Bool { self[RecordKind.removed.key(name)] != nil && self.worker(name) == nil }

    /// The workers whose record of removal has served its purpose: they are back, or have been gone for a month.
    package func obsoleteRemovals(at now: Timestamp, isOnline: (String) -> Bool) -> [String] {
        let oldest = Timestamp(milliseconds: now.milliseconds - NodeAddressRecord.quarantineDays * 86_400_000)
        return self.names(of: .removed).filter { name in
            var buffer = ByteBuffer(bytes: self[RecordKind.removed.key(name)] ?? [])
            // A record that cannot be decoded serves no purpose either.
            guard let time = try? buffer.readTimestamp() else { return true }
            return time < oldest || self.worker(name) != nil || isOnline(name)
        }
    }
}
