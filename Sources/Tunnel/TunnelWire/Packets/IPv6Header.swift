/// An IPv6 header (RFC 8200), with what its extension headers say. Lengths are in bytes.
package struct IPv6Header: Equatable {
    package static let length: Int = 40
    /// Hop-by-hop options, a fragment header, and destination options on either side of that.
    private static let extensionLimit: Int = 4
    private static let extensionUnit: Int = 8

    private var versionClassAndLabel: UInt32 = 6 << 28
    package var totalLength: Int
    /// What follows the fixed part.
    package var nextHeader: IPProtocol
    private var hopLimit: UInt8 = 64
    let source: IPv6Address
    let destination: IPv6Address
    /// Including the extension headers.
    private(set) var headerLength: Int = Self.length
    /// What follows those. In any fragment but the first, it is only the sender's word.
    private(set) var transport: IPProtocol
    private(set) var fragment: IPHeader.Fragment?

    package init(_ transport: IPProtocol, from source: IPv6Address, to destination: IPv6Address, totalLength: Int) {
        self.nextHeader = transport
        self.transport = transport
        self.source = source
        self.destination = destination
        self.totalLength = totalLength
    }

    /// Nil if it is truncated or not IPv6, and if it has a routing header, which would change its destination.
    init?(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        guard var fields = FieldCursor(bytes, at: offset, length: Self.length) else { return nil }
        self.versionClassAndLabel = fields.read()
        self.totalLength = Self.length + Int(fields.read(UInt16.self))
        self.nextHeader = IPProtocol(number: fields.read())
        self.hopLimit = fields.read()
        self.source = IPv6Address(high: fields.read(), low: fields.read())
        self.destination = IPv6Address(high: fields.read(), low: fields.read())
        self.transport = self.nextHeader
        guard self.versionClassAndLabel >> 28 == 6, self.skipExtensions(in: bytes, from: offset) else { return nil }
    }

    /// A first fragment must hold all of them, and the start of what follows (RFC 7112). Or the next could hide a routing header.
    private mutating func skipExtensions(in bytes: UnsafeRawBufferPointer, from offset: Int) -> Bool {
        var count: Int = 0
        while self.transport == .hopByHopOptions || self.transport == .destinationOptions || self.transport == .fragment {
            count += 1
            guard count <= Self.extensionLimit,
                var fields = FieldCursor(bytes, at: offset + self.headerLength, length: Self.extensionUnit)
            else { return false }
            let kind: IPProtocol = self.transport
            self.transport = IPProtocol(number: fields.read())
            let furtherUnits = Int(fields.read(UInt8.self))
            self.headerLength += Self.extensionUnit * (kind == .fragment ? 1 : 1 + furtherUnits)
            guard kind == .fragment else { continue }
            guard self.fragment == nil else { return false }
            let isFirst: Bool = fields.read(UInt16.self) >> 3 == 0
            self.fragment = IPHeader.Fragment(datagram: fields.read(), isFirst: isFirst)
            if !isFirst { return true }
        }
        return self.transport != .routing && (count == 0 || offset + self.headerLength < bytes.count)
    }

    /// Writes only the fixed part.
    package func write(to bytes: UnsafeMutableRawBufferPointer, at offset: Int = 0) {
        var fields = FieldCursor(writing: bytes, at: offset, length: Self.length)
        fields.write(self.versionClassAndLabel)
        fields.write(UInt16(self.totalLength - Self.length))
        fields.write(self.nextHeader.number)
        fields.write(self.hopLimit)
        fields.write(self.source.high)
        fields.write(self.source.low)
        fields.write(self.destination.high)
        fields.write(self.destination.low)
    }
}
