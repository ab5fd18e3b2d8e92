/// The fixed part of a TCP header (RFC 9293).
package struct TCPHeader {
    struct Flags: OptionSet {
        static let fin = Flags(rawValue: 0x01)
        static let syn = Flags(rawValue: 0x02)
        static let rst = Flags(rawValue: 0x04)
        static let psh = Flags(rawValue: 0x08)
        static let ack = Flags(rawValue: 0x10)
        static let cwr = Flags(rawValue: 0x80)

        let rawValue: UInt8
    }

    package static let length: Int = 20
    package static let checksumOffset: Int = 16

    /// The source's, then the destination's.
    var ports: UInt32 = 0
    var sequence: UInt32 = 0
    var acknowledgement: UInt32 = 0
    /// The value is in the upper four bits.
    private var dataOffset: UInt8 = 5 << 4
    var flags: Flags = []
    private var window: UInt16 = 0
    var checksum: UInt16 = 0
    private var urgentPointer: UInt16 = 0

    package init() {}

    init?(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        guard var fields = FieldCursor(bytes, at: offset, length: Self.length) else { return nil }
        self.ports = fields.read()
        self.sequence = fields.read()
        self.acknowledgement = fields.read()
        self.dataOffset = fields.read()
        self.flags = Flags(rawValue: fields.read())
        self.window = fields.read()
        self.checksum = fields.read()
        self.urgentPointer = fields.read()
        guard self.headerLength >= Self.length else { return nil }
    }

    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int) {
        var fields = FieldCursor(writing: bytes, at: offset, length: Self.length)
        fields.write(self.ports)
        fields.write(self.sequence)
        fields.write(self.acknowledgement)
        fields.write(self.dataOffset)
        fields.write(self.flags.rawValue)
        fields.write(self.window)
        fields.write(self.checksum)
        fields.write(self.urgentPointer)
    }

    /// The header for a part of its data, with a pending checksum.
    func part(at offset: Int, isLast: Bool, in ip: IPHeader) -> TCPHeader {
        var part: TCPHeader = self
        part.sequence &+= UInt32(offset)
        if offset > 0 { part.flags.remove(.cwr) }
        if !isLast { part.flags.subtract([.psh, .fin]) }
        part.checksum = ip.pseudoHeader.partial
        return part
    }

    /// This counts bytes, and includes the options.
    var headerLength: Int { 4 * Int(self.dataOffset >> 4) }
}
