import NIOCore
import TunnelWire

/// A mapped port that is kept for a client while it is away. Times are milliseconds since 1970.
package struct PortReservation: Equatable, Sendable {
    package var port: ListenPort
    /// When the client first had the port. Among several clients' reservations the oldest wins.
    package var claimedAt: UInt64
    /// When it was last seen in use, or released. Of two copies the later one wins.
    package var updatedAt: UInt64
    /// A tombstone, so that a server that was down does not bring the reservation back.
    package var isReleased: Bool
    /// The exposure that got this dynamic port while the server was standalone; nil for a fixed port.
    package var pickedFor: String?

    package init(port: ListenPort, claimedAt: UInt64, updatedAt: UInt64, isReleased: Bool = false, pickedFor: String? = nil) {
        self.port = port
        self.claimedAt = claimedAt
        self.updatedAt = updatedAt
        self.isReleased = isReleased
        self.pickedFor = pickedFor
    }
}

/// The reservations of one client, as one server knows them.
package struct ReservationRecord: Equatable, Sendable {
    /// The maximum number of entries: those of a full registration, and as many tombstones.
    package static let limit = 512

    /// Sorted by port.
    package var ports: [PortReservation]

    package init(ports: [PortReservation]) { self.ports = ports }

    package func write(into buffer: inout ByteBuffer) {
        let ports = self.ports.prefix(Self.limit)
        buffer.writeInteger(UInt16(ports.count))
        for entry in ports {
            buffer.writeInteger(entry.port.number)
            buffer.writeInteger(entry.claimedAt)
            buffer.writeInteger(entry.updatedAt)
            buffer.writeInteger(
                UInt8(entry.isReleased ? 1 : 0) | UInt8(entry.pickedFor == nil ? 0 : 2) | UInt8(entry.port.isUDP ? 4 : 0))
            if let exposure = entry.pickedFor { buffer.writePackedName(exposure) }
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let count = try buffer.readWireCount("reservations")
        guard count <= Self.limit else { throw WireError(.tooLong, "\(count) reservations") }
        self.ports = []
        for _ in 0..<count {
            let port = try buffer.readWire(UInt16.self, "port")
            guard port != 0 else { throw WireError(.malformed, "a reserved port 0") }
            let claimedAt = try buffer.readWire(UInt64.self, "claim")
            let updatedAt = try buffer.readWire(UInt64.self, "update")
            let flags = try buffer.readWire(UInt8.self, "reservation flags")
            self.ports.append(
                PortReservation(
                    port: ListenPort(port, isUDP: flags & 4 != 0), claimedAt: claimedAt, updatedAt: updatedAt,
                    isReleased: flags & 1 != 0,
                    pickedFor: flags & 2 != 0 ? try buffer.readPackedName("exposure") : nil))
        }
    }
}
