import NIOCore

/// Where a worker can be dialled for a direct link.
package struct Locator: Sendable, Hashable {
    /// An IPv4 address of one of the worker's LANs.
    package struct Local: Sendable, Hashable {
        package let address: UInt32
        package let prefixLength: UInt8

        package init(address: UInt32, prefixLength: UInt8) {
            self.address = address
            self.prefixLength = min(prefixLength, 32)
        }

        package var subnet: Local { Local(address: self.address & self.mask, prefixLength: self.prefixLength) }

        package func isOnLink(_ other: UInt32) -> Bool { other & self.mask == self.address & self.mask }

        private var mask: UInt32 { ~(UInt32.max >> self.prefixLength) }
    }

    private static let localLimit: Int = 4
    private static let ipv6Limit: Int = 2

    /// 0 if the worker does not listen.
    package var port: UInt16
    /// What the worker says. The first is that of its main LAN.
    package let locals: [Local]
    /// The IPv6 addresses at which the worker says that it listens.
    package private(set) var ipv6: [IPv6Address]
    /// What a server says: the 4 or 16 bytes of the IP address at the worker's end of its link. Empty if it is unknown.
    package var observed: [UInt8] = []
    /// The port at which that server dials the observed address, as the operator has configured it; 0 if the worker dials.
    package var dialledPort: UInt16 = 0

    package init(port: UInt16, locals: [Local], ipv6: [IPv6Address] = []) {
        self.ipv6 = Array(ipv6.prefix(Self.ipv6Limit))
        self.port = port
        self.locals = Array(locals.prefix(Self.localLimit))
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(self.port, UInt8(self.locals.count))
        for local in self.locals { buffer.writeMultipleIntegers(local.address, local.prefixLength) }
        buffer.writeInteger(UInt8(self.observed.count))
        buffer.writeBytes(self.observed)
        buffer.writeInteger(self.dialledPort)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let port: UInt16 = try buffer.readWire(UInt16.self, "port")
        var locals: [Local] = []
        for _ in 0..<(try buffer.readWire(UInt8.self, "address count")) {
            let address: UInt32 = try buffer.readWire(UInt32.self, "address")
            locals.append(Local(address: address, prefixLength: try buffer.readWire(UInt8.self, "prefix length")))
        }
        self.init(port: port, locals: locals)
        let length = Int(try buffer.readWire(UInt8.self, "address length"))
        guard [0, 4, 16].contains(length) else { throw WireError(.malformed, "an IP address of \(length) bytes") }
        self.observed = try buffer.readWireBytes(length, "observed address")
        self.dialledPort = try buffer.readWire(UInt16.self, "dialled port")
    }

    /// Whether it has fields that go to the end of the payload.
    var hasExtension: Bool { !self.ipv6.isEmpty }

    /// Writes its length first, so that it can grow.
    func writeExtension(into buffer: inout ByteBuffer) {
        var fields = ByteBuffer(integer: UInt8(self.ipv6.count))
        for address in self.ipv6 { fields.writeWire(address) }
        buffer.writeInteger(UInt8(fields.readableBytes))
        buffer.writeBuffer(&fields)
    }

    mutating func readExtension(from buffer: inout ByteBuffer) throws(WireError) {
        let length = Int(try buffer.readWire(UInt8.self, "extension length"))
        var fields = ByteBuffer(bytes: try buffer.readWireBytes(length, "extension"))
        for _ in 0..<(try fields.readWire(UInt8.self, "address count")) {
            let address: IPv6Address = try fields.readIPv6Address("address")
            if self.ipv6.count < Self.ipv6Limit { self.ipv6.append(address) }
        }
    }
}
