import NIOCore
import TunnelWire

/// Reads any bytes as the CONNECT request of the egress listener.
package enum EgressCheck {
    /// The body of the fuzz target. The first byte is the size of the reads.
    package static func run(_ input: [UInt8]) -> String? {
        guard let size = input.first else { return nil }
        let bytes = Array(input.dropFirst())
        let (whole, pieces) = (Self.parse(bytes, by: bytes.count + 1), Self.parse(bytes, by: Int(size) + 1))
        if whole != pieces { return "the result depends on the reads" }
        if whole == "incomplete", bytes.count >= ConnectRequestParser.longestHead { return "more than the limit is buffered" }
        return whole.hasPrefix("error") && !whole.utf8.allSatisfy({ (0x20...0x7E).contains($0) })
            ? "an error is not printable" : nil
    }

    private static func parse(_ bytes: [UInt8], by size: Int) -> String {
        var parser = ConnectRequestParser()
        for start in stride(from: 0, to: bytes.count, by: size) {
            let end = min(start + size, bytes.count)
            do {
                guard let (target, rest) = try parser.feed(ByteBuffer(bytes: bytes[start..<end])) else { continue }
                return "target \(target), then \(Array(rest.readableBytesView) + bytes[end...])"
            } catch {
                return "error \(error)"
            }
        }
        return "incomplete"
    }
}
