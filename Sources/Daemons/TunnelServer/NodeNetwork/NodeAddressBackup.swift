import Addresses
import AdminModel
import ClusterAPI
import ClusterRecords
import Settings
import Support

/// The node addresses in an enrolment export.
struct NodeAddressBackup {
    private let entries: [(name: String, address: IPAddress)]

    /// Nil if no worker has an address.
    static func export(_ records: Records) -> [String: String]? {
        var addresses: [String: String] = [:]
        for case (.worker(let name), let record) in records.nodeAddresses where record.released == nil {
            addresses[name] = "\(record.address)"
        }
        return addresses.isEmpty ? nil : addresses
    }

    init(_ addresses: [String: String]) throws {
        self.entries = try addresses.sorted { $0.key < $1.key }.map { name, text in
            guard Names.processName(name) == name, let address = IPAddress(text), !address.isIPv6, address.isRoutable else {
                throw AdminError(
                    400, "the node address of \(PrintableText.clean(name, limit: 80)) is invalid; nothing was imported")
            }
            return (name, address)
        }
    }

    /// Returns the lines for the operator.
    func restore(by writer: RecordWriter) async throws -> [String] {
        var conflicts: [String] = []
        let batch = RecordLimits.transaction / 2
        for start in stride(from: 0, to: self.entries.count, by: batch) {
            conflicts += try await writer.administer { [entries] transaction throws(EnrolmentError) in
                var names: [String] = []
                for (name, address) in entries[start...].prefix(batch)
                where try !transaction.restoreAddress(address, ofWorker: name) {
                    names.append(name)
                }
                return names
            }
        }
        guard !conflicts.isEmpty else { return [] }
        return [
            "node addresses that are taken or have changed: \(conflicts.count) (\(conflicts.prefix(5).joined(separator: ", "))); "
                + "run gotunnelctl join --node-network on those workers"
        ]
    }
}
