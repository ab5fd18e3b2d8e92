import Netlink

struct TransportPort: Sendable, Hashable, Comparable, CustomStringConvertible {
    var transport: Statement.Transport
    var number: Int

    var description: String { "\(self.number)/\(self.transport)" }

    static func < (one: Self, other: Self) -> Bool {
        (one.number, one.transport.rawValue) < (other.number, other.transport.rawValue)
    }
}
