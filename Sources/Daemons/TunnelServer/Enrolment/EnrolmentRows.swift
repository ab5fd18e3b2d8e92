import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Foundation
import Identity
import Settings
import Support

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

extension EnrolmentBackup {
    init(_ records: Records, cluster: String?) {
        self.init(
            workers: records.names(of: .worker).compactMap { name in records.worker(name).map { Worker(name, $0) } },
            settings: StoredSettings(in: records).flatMap { $0.text.isEmpty ? nil : $0.text }, cluster: cluster)
        var addresses: [String: String] = [:]
        for case (.worker(let name), let record) in records.nodeAddresses where record.released == nil {
            addresses[name] = "\(record.address)"
        }
        self.addresses = addresses.isEmpty ? nil : addresses
        self.directLinksByDefault = records.isOn(byDefault: .directLinks)
        self.podPortsByDefault = records.isOn(byDefault: .podPorts)
    }

    /// Sorted by name. Throws if any entry is invalid.
    func importedWorkers() throws -> [ImportedWorker] {
        func invalid(_ what: String, _ name: String) -> AdminError {
            AdminError(400, "the \(what) of \(PrintableText.clean(name, limit: 80)) is invalid; nothing was imported")
        }
        var records: [String: MachineRecord] = [:]
        for worker in self.workers {
            guard Names.processName(worker.name) == worker.name, let record = MachineRecord(restoring: worker) else {
                throw invalid("entry", worker.name)
            }
            records[worker.name] = records[worker.name] ?? record
        }
        var addresses: [String: IPAddress] = [:]
        for (name, text) in self.addresses ?? [:] {
            guard Names.processName(name) == name, let address = IPAddress(text), !address.isIPv6, address.isRoutable else {
                throw invalid("node address", name)
            }
            addresses[name] = address
        }
        return Set(records.keys).union(addresses.keys).sorted().map {
            ImportedWorker(name: $0, record: records[$0], address: addresses[$0])
        }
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
