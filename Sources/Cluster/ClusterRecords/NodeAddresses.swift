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

    var key: String { RecordKind.node.key(self.description) }
}

package struct NodeAddressRecord: Equatable, Sendable {
    package var address: IPAddress
    /// When its worker was revoked; nil while it is in use.
    package var released: Timestamp?

    /// Routes, DNS and certificates may still name an address long after its machine has gone.
    static let quarantineDays: Int64 = 30

    init(address: IPAddress, released: Timestamp? = nil) { (self.address, self.released) = (address, released) }

    package init?(_ bytes: [UInt8]?) {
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
    /// Nil if it has none, or that was released.
    package func nodeAddress(of holder: AddressHolder) -> IPAddress? {
        NodeAddressRecord(self[holder.key]).flatMap { $0.released == nil ? $0.address : nil }
    }

    /// Including released ones.
    package var nodeAddresses: [AddressHolder: NodeAddressRecord] {
        self.keys(in: RecordKind.node.rawValue).reduce(into: [:]) { addresses, key in
            if let name = RecordKind.node.name(in: key) { addresses[AddressHolder(name)] = NodeAddressRecord(self[key]) }
        }
    }
}
