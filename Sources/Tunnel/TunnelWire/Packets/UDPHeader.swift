/// RFC 768.
package struct UDPHeader: Equatable {
    package static let length: Int = 8
    package static let checksumOffset: Int = 6

    package var sourcePort: UInt16
    package var destinationPort: UInt16
    /// The length of the header and the data.
    package var totalLength: Int
    /// Zero if there is none.
    package var checksum: UInt16 = 0

    package init(from sourcePort: UInt16, to destinationPort: UInt16, totalLength: Int) {
        self.sourcePort = sourcePort
        self.destinationPort = destinationPort
        self.totalLength = totalLength
    }

    package init?(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        guard var fields = FieldCursor(bytes, at: offset, length: Self.length) else { return nil }
        self.sourcePort = fields.read()
        self.destinationPort = fields.read()
        self.totalLength = Int(fields.read(UInt16.self))
        self.checksum = fields.read()
    }

    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int) {
        var fields = FieldCursor(writing: bytes, at: offset, length: Self.length)
        fields.write(self.sourcePort)
        fields.write(self.destinationPort)
        fields.write(UInt16(self.totalLength))
        fields.write(self.checksum)
    }
}
