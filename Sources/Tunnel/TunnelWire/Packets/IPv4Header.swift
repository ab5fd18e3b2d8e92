/// The fixed part of an IPv4 header (RFC 791). Lengths are in bytes.
package struct IPv4Header: Equatable {
    package static let length: Int = 20
    private static let checksumOffset: Int = 10

    /// Including the options.
    package var headerLength: Int = Self.length
    package var typeOfService: UInt8 = 0
    package var totalLength: Int
    package var identification: UInt16 = 0
    package var flagsAndFragmentOffset: UInt16 = 0
    package var timeToLive: UInt8 = 64
    package var transport: IPProtocol
    package var source: NodeAddress
    package var destination: NodeAddress

    package init(_ transport: IPProtocol, from source: NodeAddress, to destination: NodeAddress, totalLength: Int) {
        self.transport = transport
        self.source = source
        self.destination = destination
        self.totalLength = totalLength
    }

    /// Nil if it is truncated or not IPv4. The checksum is left to the kernel.
    package init?(_ bytes: UnsafeRawBufferPointer, at offset: Int = 0) {
        guard var fields = FieldCursor(bytes, at: offset, length: Self.length) else { return nil }
        let versionAndLength: UInt8 = fields.read()
        self.headerLength = 4 * Int(versionAndLength & 15)
        guard versionAndLength >> 4 == 4, self.headerLength >= Self.length else { return nil }
        self.typeOfService = fields.read()
        self.totalLength = Int(fields.read(UInt16.self))
        self.identification = fields.read()
        self.flagsAndFragmentOffset = fields.read()
        self.timeToLive = fields.read()
        self.transport = IPProtocol(number: fields.read())
        _ = fields.read(UInt16.self)
        self.source = NodeAddress(fields.read())
        self.destination = NodeAddress(fields.read())
    }

    /// With a new checksum, so the options have to be in place.
    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int = 0) {
        var fields = FieldCursor(writing: bytes, at: offset, length: self.headerLength)
        fields.write(UInt8(0x40 | self.headerLength / 4))
        fields.write(self.typeOfService)
        fields.write(UInt16(self.totalLength))
        fields.write(self.identification)
        fields.write(self.flagsAndFragmentOffset)
        fields.write(self.timeToLive)
        fields.write(self.transport.number)
        fields.write(UInt16(0))
        fields.write(self.source.number)
        fields.write(self.destination.number)
        let checksum = InternetChecksum(.init(rebasing: bytes[offset..<offset + self.headerLength]))
        bytes.storeBytes(of: checksum.complete.bigEndian, toByteOffset: offset + Self.checksumOffset, as: UInt16.self)
    }

    var fragment: IPHeader.Fragment? {
        guard self.flagsAndFragmentOffset & 0x3fff != 0 else { return nil }
        return IPHeader.Fragment(datagram: UInt32(self.identification), isFirst: self.flagsAndFragmentOffset & 0x1fff == 0)
    }
}
