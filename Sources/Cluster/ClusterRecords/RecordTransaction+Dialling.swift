import Addresses
import ClusterAPI

/// The records that decide who dials whom.
extension RecordTransaction {
    /// Changes where the servers dial a worker. Returns false if they dial there already.
    package mutating func readdress(_ name: String, to address: HostPort) throws(EnrolmentError) -> Bool {
        let key: String = RecordKind.worker.key(name)
        guard var worker = MachineRecord(self.read(key)) else {
            throw EnrolmentError(
                .refused,
                "\(name) is not an enrolled worker; to correct its invitation, run gotunnelctl invite \(name) --dial ADDRESS")
        }
        let before: WorkerPlace = worker.place
        guard before.dial != nil else {
            throw EnrolmentError(
                .refused,
                "\(name) dials the controllers; to reverse that, use gotunnelctl invite \(name) --replace --dial ADDRESS")
        }
        worker.place.dial = address
        try self.expectAvailable(worker.place, for: name, having: before)
        let superseded: RecordChanges = try self.invitations(of: name, supersededBy: WorkerPlace(), present: worker.place)
        try self.add(key, worker.bytes)
        for (key, value) in superseded { self.write(key, value) }
        return before.dial != address
    }

    /// What a later command makes of the open invitations for one worker. They dial where it says, or else where the worker is
    /// dialled; one that has nowhere left to dial is cancelled.
    func invitations(
        of name: String, supersededBy stated: WorkerPlace, present: WorkerPlace
    ) throws(EnrolmentError) -> RecordChanges {
        var changes: RecordChanges = [:]
        for old in self.records.invitations(ofWorker: name) where old.isOpen(at: self.now) {
            var new: InvitationRecord = old
            if old.place.dial != nil {
                new.place.dial = stated.dial ?? present.dial
                new.repeatsDial = stated.dial == nil
            }
            if old.place.nodeIP != nil, let nodeIP = stated.nodeIP {
                new.place.nodeIP = nodeIP
                new.repeatsNodeIP = false
            }
            guard new != old else { continue }
            let isUsable: Bool = (new.place.dial == nil) == (old.place.dial == nil) && new.bytes.count <= RecordLimits.value
            changes.updateValue(isUsable ? new.bytes : nil, forKey: RecordKind.invitation.key(old.key.tokenID))
        }
        guard changes.count <= Self.batchLimit else {
            throw EnrolmentError(
                .refused,
                "\(name) has \(changes.count) open invitations with another address: cancel some with gotunnelctl revoke ID")
        }
        return changes
    }

    /// - Parameter present: what the worker has already, which is not checked again.
    func expectAvailable(_ place: WorkerPlace, for name: String, having present: WorkerPlace) throws(EnrolmentError) {
        let new = WorkerPlace(
            dial: place.dial == present.dial ? nil : place.dial, nodeIP: place.nodeIP == present.nodeIP ? nil : place.nodeIP)
        guard !new.isEmpty else { return }
        let goesBack: Bool = new.nodeIP == self.records.move(of: name)?.ownAddress
        if new.nodeIP != nil, !goesBack, let address = self.records.nodeAddress(of: .worker(name)) {
            throw EnrolmentError(.refused, "\(name) has the node address \(address): run gotunnelctl leave on it first")
        }
        if let (address, other) = PlaceHolders(self.records).holder(of: new), other != name {
            throw EnrolmentError(.refused, "\(address) is the address of \(other): correct it, or revoke \(other)")
        }
    }
}

/// The workers that are dialled or are ordinary Nodes, by those addresses.
struct PlaceHolders {
    private var names: [String: String] = [:]

    init(_ records: Records) {
        for case let name? in records.keys(in: RecordKind.worker.rawValue).map(RecordKind.worker.name) {
            if let place = records.worker(name)?.place { self.add(place, of: name) }
        }
    }

    mutating func add(_ place: WorkerPlace, of name: String) {
        for address in Self.addresses(of: place) { self.names[address] = name }
    }

    func holder(of place: WorkerPlace) -> (address: String, name: String)? {
        Self.addresses(of: place).compactMap { address in self.names[address].map { (address, $0) } }.first
    }

    private static func addresses(of place: WorkerPlace) -> [String] {
        [place.nodeIP?.description, place.dial?.description].compactMap(\.self)
    }
}
