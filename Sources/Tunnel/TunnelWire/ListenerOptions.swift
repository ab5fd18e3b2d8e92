import NIOCore

/// How servers listen for an exposure. The default is TCP, at the server's own `exposures.bind`.
package struct ListenerOptions: Hashable, Sendable {
    package var isUDP: Bool
    /// The text of a `PortBinding`: the address to listen on, and the sources to admit.
    package var bind: String?

    package init(isUDP: Bool = false, bind: String? = nil) {
        self.isUDP = isUDP
        self.bind = bind
    }

    package var isDefault: Bool { self == ListenerOptions() }

    /// IANA's protocol numbers.
    private static let tcp = UInt8(6)
    private static let udp = UInt8(17)

    var encodedSize: Int { 2 + (self.bind?.utf8.count ?? 0) }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.isUDP ? Self.udp : Self.tcp)
        buffer.writeWireText(self.bind ?? "")
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        let number = try buffer.readWire(UInt8.self, "protocol")
        guard number == Self.tcp || number == Self.udp else { throw WireError(.malformed, "unknown protocol \(number)") }
        let bind = try buffer.readWireText("bind address")
        self.init(isUDP: number == Self.udp, bind: bind.isEmpty ? nil : bind)
    }
}

/// A mapped port. TCP and UDP ports of the same number are unrelated.
package struct ListenPort: Hashable, Comparable, Sendable, CustomStringConvertible, ExpressibleByIntegerLiteral {
    package var number: UInt16
    package var isUDP: Bool

    package init(_ number: UInt16, isUDP: Bool = false) {
        self.number = number
        self.isUDP = isUDP
    }

    package init(integerLiteral number: UInt16) { self.init(number) }

    /// `20022` or `20053/udp`.
    package var description: String { self.isUDP ? "\(self.number)/udp" : "\(self.number)" }

    package static func < (left: ListenPort, right: ListenPort) -> Bool {
        (left.number, left.isUDP ? 1 : 0) < (right.number, right.isUDP ? 1 : 0)
    }
}
