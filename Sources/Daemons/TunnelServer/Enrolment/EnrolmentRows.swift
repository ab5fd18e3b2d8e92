import AdminModel
import ClusterRecords
import Foundation
import Identity

// Conversions between the cluster's records and the admin API.

extension InvitationRow {
    init(_ record: InvitationRecord) {
        self.init(
            id: record.key.tokenID, role: record.terms.role.rawValue, names: record.terms.names.description,
            usesLeft: Int(record.usesLeft), expires: record.terms.expires)
        self.ephemeralSeconds = record.ephemeralSeconds
        self.dial = record.place.dial?.description
        self.nodeIp = record.place.nodeIP?.description
    }
}

extension EnrolmentList.Worker {
    init(_ name: String, _ record: MachineRecord) {
        self.init(name: name, token: record.key.tokenID, since: record.since)
        self.nextToken = record.nextKey?.tokenID
        self.ephemeralSeconds = record.ephemeralSeconds
        self.dial = record.place.dial?.description
        self.nodeIp = record.place.nodeIP?.description
    }
}

extension EnrolmentBackup.Worker {
    init(_ name: String, _ record: MachineRecord) {
        self.init(name: name, token: record.key.tokenID, key: Data(record.key.reveal()), since: record.since)
        self.nextToken = record.nextKey?.tokenID
        self.nextKey = record.nextKey.map { Data($0.reveal()) }
        self.ephemeralSeconds = record.ephemeralSeconds
        self.dial = record.place.dial?.description
        self.nodeIp = record.place.nodeIP?.description
    }
}

extension MachineRecord {
    /// Nil if the entry is invalid.
    init?(restoring worker: EnrolmentBackup.Worker) {
        guard let key = Self.key(worker.token, worker.key), (0..<1 << 48).contains(worker.since.milliseconds) else { return nil }
        self.init(key: key, since: worker.since)
        self.ephemeralSeconds = worker.ephemeralSeconds
        guard let place = try? WorkerPlace(parsingDial: worker.dial, nodeIP: worker.nodeIp) else { return nil }
        self.place = place
        guard let id = worker.nextToken else { return }
        guard let next = Self.key(id, worker.nextKey ?? Data()) else { return nil }
        self.nextKey = next
    }

    private static func key(_ id: String, _ bytes: Data) -> AuthenticationKey? {
        Token.isID(id) && bytes.count == AuthenticationKey.length ? AuthenticationKey(tokenID: id, revealed: Array(bytes)) : nil
    }
}
