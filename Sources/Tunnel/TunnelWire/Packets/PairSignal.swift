import NIOCore

/// A message from one worker's daemon to another's. It travels as a packet, so that it takes the path that it measures, and any
/// server relays it and vouches for its source.
package enum PairSignal: Equatable, Sendable {
    /// Asks for an echo by the same path.
    case probe(serial: UInt32)
    /// With the bytes that have arrived from the prober by that path, and a monotonic clock in microseconds.
    case echo(serial: UInt32, bytes: UInt64, clock: UInt64)
    /// The sender's operator prefers the link on which this arrives.
    case preferred
    /// The three steps before a simultaneous open, each with the sender's public port. An answer with 0 declines.
    case offer(port: UInt16)
    case answer(port: UInt16)
    case start(port: UInt16)
    /// A server sends this one, in the name of a Node to which it cannot deliver the worker's packets.
    case unreachable

    package func packet(from source: NodeAddress, to destination: NodeAddress) -> Packet? {
        var payload = ByteBuffer(repeating: 0, count: OffloadHeader.length + IPv4Header.length)
        switch self {
        case .probe(let serial): payload.writeMultipleIntegers(UInt8(1), serial)
        case .echo(let serial, let bytes, let clock): payload.writeMultipleIntegers(UInt8(2), serial, bytes, clock)
        case .preferred: payload.writeInteger(UInt8(3))
        case .offer(let port): payload.writeMultipleIntegers(UInt8(4), port)
        case .answer(let port): payload.writeMultipleIntegers(UInt8(5), port)
        case .start(let port): payload.writeMultipleIntegers(UInt8(6), port)
        case .unreachable: payload.writeInteger(UInt8(7))
        }
        let header = IPv4Header(
            .pairSignal, from: source, to: destination, totalLength: payload.readableBytes - OffloadHeader.length)
        payload.withUnsafeMutableReadableBytes { header.write(to: $0, at: OffloadHeader.length) }
        return Packet(payload)
    }

    /// Nil if it is none, is truncated, or comes from a later version.
    package init?(_ packet: Packet) {
        guard packet.isSignal, !packet.isIPv6 else { return nil }
        var body: ByteBuffer = packet.payload
        body.moveReaderIndex(forwardBy: OffloadHeader.length + IPv4Header.length)
        let signal: PairSignal? =
            switch body.readInteger(as: UInt8.self) {
            case 1: body.readInteger().map(Self.probe)
            case 2: body.readMultipleIntegers(as: (UInt32, UInt64, UInt64).self).map { .echo(serial: $0, bytes: $1, clock: $2) }
            case 3: .preferred
            case 4: body.readInteger().map(Self.offer)
            case 5: body.readInteger().map(Self.answer)
            case 6: body.readInteger().map(Self.start)
            case 7: .unreachable
            default: nil
            }
        guard let signal else { return nil }
        self = signal
    }
}
