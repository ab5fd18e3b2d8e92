import Addresses
import ClusterAPI

private let directLinksKey: String = "init/direct-links"

extension Records {
    /// What applies while the cluster settings have no `direct_links`.
    package var hasDirectLinksByDefault: Bool { self[directLinksKey] != nil }
}

/// The records that decide who dials whom.
extension RecordTransaction {
    package mutating func enableDirectLinksByDefault() { self.write(directLinksKey, [1]) }

    /// Changes where the servers dial a worker. Returns false if they dial there already.
    package mutating func readdress(_ name: String, to address: HostPort) throws(EnrolmentError) -> Bool {
        let key: String = RecordKind.worker.key(name)
        guard var worker = MachineRecord(self.read(key)) else {
            throw EnrolmentError(.refused, "\(name) is not an enrolled worker; see gotunnelctl enrolment list")
        }
        guard let old = exchange(&worker.place.dial, with: address) else {
            throw EnrolmentError(
                .refused,
                "\(name) dials the controllers; to reverse that, use gotunnelctl invite \(name) --replace --dial ADDRESS")
        }
        try self.expectAvailable(worker.place, for: name)
        self.write(key, worker.bytes)
        return old != address
    }

    mutating func expectAvailable(_ place: WorkerPlace, for name: String) throws(EnrolmentError) {
        guard !place.isEmpty else { return }
        if place.nodeIP != nil, let address = self.records.nodeAddress(of: .worker(name)) {
            throw EnrolmentError(.refused, "\(name) has the node address \(address): run gotunnelctl leave on it first")
        }
        for other in self.records.names(of: .worker) where other != name {
            guard let taken = self.records.worker(other)?.place else { continue }
            let shared: String? =
                (taken.nodeIP == place.nodeIP ? place.nodeIP?.description : nil)
                ?? (taken.dial == place.dial ? place.dial?.description : nil)
            if let shared {
                throw EnrolmentError(.refused, "\(shared) is the address of \(other): correct it, or revoke \(other)")
            }
        }
    }
}
