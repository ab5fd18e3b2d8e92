import Addresses

/// The header of a frame that holds an IP packet.
package struct EthernetHeader: Equatable {
    package static let length: Int = 14
    package static let ipv4Type: UInt16 = 0x0800
    package static let ipv6Type: UInt16 = 0x86DD

    package var destination: MACAddress
    package var source: MACAddress
    let isIPv6: Bool

    /// Nil for any other frame.
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard var fields = FieldCursor(bytes, at: 0, length: Self.length) else { return nil }
        self.destination = MACAddress(prefix: fields.read(), suffix: fields.read())
        self.source = MACAddress(prefix: fields.read(), suffix: fields.read())
        let type: UInt16 = fields.read()
        guard type == Self.ipv4Type || type == Self.ipv6Type else { return nil }
        self.isIPv6 = type == Self.ipv6Type
    }

    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int) {
        var fields = FieldCursor(writing: bytes, at: offset, length: Self.length)
        fields.write(self.destination.prefix)
        fields.write(self.destination.suffix)
        fields.write(self.source.prefix)
        fields.write(self.source.suffix)
        fields.write(self.isIPv6 ? Self.ipv6Type : Self.ipv4Type)
    }
}
