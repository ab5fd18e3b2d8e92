import Addresses
import ClusterAPI
import NIOCore
import Support

/// Who has an address of the node network. A worker must not get a server's address by taking its name.
package enum AddressHolder: Hashable, Sendable, CustomStringConvertible {
    case worker(String)
    case server(String)

    package init(_ text: String) { self = text.hasPrefix("@") ? .server(String(text.dropFirst())) : .worker(text) }

    package var description: String {
        switch self {
        case .worker(let name): name
        case .server(let name): "@\(name)"
        }
    }

    fileprivate var key: String { RecordKind.node.key(self.description) }
}

package struct NodeAddressRecord: Equatable, Sendable {
    package var address: IPAddress
    /// When its worker was revoked; nil while it is in use.
    package var released: Timestamp?

    /// Routes, DNS and certificates may still name an address long after its machine has gone.
    static let quarantineDays: Int64 = 30

    init(address: IPAddress, released: Timestamp? = nil) { (self.address, self.released) = (address, released) }

    init?(_ bytes: [UInt8]?) {
        var buffer = ByteBuffer(bytes: bytes ?? [])
        guard let (address, released) = buffer.readMultipleIntegers(as: (UInt32, Int64).self) else { return nil }
        self.init(address: IPAddress(ipv4: address), released: released == 0 ? nil : Timestamp(milliseconds: released))
    }

    var bytes: [UInt8] {
        var buffer = ByteBuffer(bytes: self.address.bytes)
        buffer.writeInteger(self.released?.milliseconds ?? 0)
        return Array(buffer.readableBytesView)
    }
}

extension Records {
    /// Including released ones.
    package var nodeAddresses: [AddressHolder: NodeAddressRecord] {
        self.keys(in: RecordKind.node.rawValue).reduce(into: [:]) { addresses, key in
            if let name = RecordKind.node.name(in: key) { addresses[AddressHolder(name)] = NodeAddressRecord(self[key]) }
        }
    }
}

/// Each assignment is two records, by holder and by address, so that two servers cannot give out either twice.
extension EnrolmentTransaction {
    /// A worker keeps the address that it has, even if the range has changed since. A server moves into its own range, and so does
    /// a worker that returns after a revocation.
    /// - Parameter isAvoided: for the addresses that something else uses, such as another Node.
    package mutating func assignAddress(
        to holder: AddressHolder, in range: CIDR, avoiding isAvoided: (IPAddress) -> Bool = { _ in false }
    ) throws(EnrolmentError) -> IPAddress {
        let isServer = if case .server = holder { true } else { false }
        let old = NodeAddressRecord(self.read(holder.key))
        if let old, range.contains(old.address) || old.released == nil && !isServer {
            self.write(holder.key, NodeAddressRecord(address: old.address).bytes)
            return old.address
        }
        // Servers count down from the top, so that those of a new cluster leave room for the workers of an import.
        guard
            let address = self.unusedAddress(in: range, fromTop: isServer, isAvoided) ?? self.reclaimAddress(in: range, isAvoided)
        else {
            throw EnrolmentError(
                .refused,
                "node_cidr \(range) is full: widen server.kubernetes.node_cidr; a revoked worker's address is free after "
                    + "\(NodeAddressRecord.quarantineDays) days")
        }
        if let old { self.write(Self.key(of: old.address), nil) }
        try self.record(address, of: holder)
        return address
    }

    /// Returns whether the worker had an address in use.
    @discardableResult
    mutating func releaseAddress(ofWorker name: String) -> Bool {
        let key = AddressHolder.worker(name).key
        // Not a condition of the transaction if there is none: clusters without the node network never have one.
        guard let record = NodeAddressRecord(self.records[key]), record.released == nil else { return false }
        self.write(key, NodeAddressRecord(address: record.address, released: self.now).bytes)
        return true
    }

    /// Assigns an address from a backup. False if the worker has another, or the address another holder.
    package mutating func restoreAddress(_ address: IPAddress, ofWorker name: String) throws(EnrolmentError) -> Bool {
        if let record = NodeAddressRecord(self.read(AddressHolder.worker(name).key)) { return record.address == address }
        guard self.read(Self.key(of: address)) == nil else { return false }
        try self.record(address, of: .worker(name))
        return true
    }

    private static func key(of address: IPAddress) -> String { RecordKind.address.key("\(address)") }

    private mutating func record(_ address: IPAddress, of holder: AddressHolder) throws(EnrolmentError) {
        try self.add(Self.key(of: address), Array(holder.description.utf8))
        try self.add(holder.key, NodeAddressRecord(address: address).bytes)
    }

    private func unusedAddress(in range: CIDR, fromTop: Bool, _ isAvoided: (IPAddress) -> Bool) -> IPAddress? {
        let (first, count) = ((range.network.ipv4 ?? 0) + 1, (UInt32(1) << UInt32(32 - range.length)) - 2)
        let address = { (index: UInt32) in IPAddress(ipv4: first + (fromTop ? count - 1 - index : index)) }
        let isTaken = { (index: UInt32) in self.records[Self.key(of: address(index))] != nil }
        // The taken ones are mostly contiguous, so a search in growing steps skips them quickly.
        var (start, step): (UInt32, UInt32) = (0, 1)
        while step > 0 {
            if start + step <= count, isTaken(start + step - 1) { (start, step) = (start + step, step * 2) } else { step /= 2 }
        }
        return [start..<count, 0..<start].lazy.joined().first { !isTaken($0) && !isAvoided(address($0)) }.map(address)
    }

    private mutating func reclaimAddress(in range: CIDR, _ isAvoided: (IPAddress) -> Bool) -> IPAddress? {
        let latest = self.now.milliseconds - NodeAddressRecord.quarantineDays * 86_400_000
        let released = { (record: NodeAddressRecord) in record.released?.milliseconds ?? .max }
        let free = self.records.nodeAddresses.filter {
            released($1) <= latest && range.contains($1.address) && !isAvoided($1.address)
        }
        guard let (holder, record) = free.min(by: { released($0.value) < released($1.value) }) else { return nil }
        self.write(holder.key, nil)
        return record.address
    }
}
