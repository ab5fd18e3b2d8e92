import NIOCore
import Support
import TunnelWire

/// What a machine joins as.
package enum MachineRole: String, Sendable, Codable {
    case worker, controller
}

/// The terms of an invitation, which both its text and the cluster's record hold. Only the record counts.
package struct InvitationTerms: Equatable, Sendable {
    package var role: MachineRole
    /// The names that may join.
    package var names: NamePattern
    package var expires: Timestamp

    package init(role: MachineRole, names: NamePattern, expires: Timestamp) {
        self.role = role
        self.names = names
        self.expires = expires
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(self.role == .controller ? 1 : 0))
        buffer.writeWireName(self.names.description)
        buffer.writeTimestamp(self.expires)
    }

    package init(reading buffer: inout ByteBuffer) throws {
        self.init(
            role: try buffer.readWire(UInt8.self, "role") == 1 ? .controller : .worker,
            names: try NamePattern(try buffer.readWireHost("names")), expires: try buffer.readTimestamp())
    }
}
