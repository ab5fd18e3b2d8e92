import NIOCore
import TunnelWire

/// Frame encoding and decoding.
extension Workload {
    static let codec = [
        Self.encode("CREDIT") { StreamFrames.credit(4 << 20, stream: 7) },
        Self.encode("OPEN") { Open.worker.frame(stream: 7) },
        // TLS delivers two records at a time if the socket has that much.
        Self.decode("frames of 64 KiB", payload: Limits.framePayload - Limits.frameHeader, reads: 32_768),
        Self.decode("frames of 128 B", payload: 128, reads: 16_384),
        Self.decode("frames of 128 B in pieces of 50 B", payload: 128, reads: 50),
    ]

    private static func encode(_ type: String, _ frame: @escaping @Sendable () -> ByteBuffer) -> Workload {
        Workload(name: "encode \(type)", unit: "frame", units: 64) {
            Steps(
                prepare: {},
                run: {
                    var bytes = 0
                    for _ in 0..<64 { bytes += frame().readableBytes }
                    precondition(bytes >= 64 * Limits.frameHeader)
                })
        }
    }

    /// - Parameters:
    ///   - payload: the payload size of each frame, in bytes.
    ///   - reads: the size of each read, in bytes.
    private static func decode(_ title: String, payload: Int, reads: Int) -> Workload {
        Workload(name: "decode \(title)", unit: "frame", units: 64) {
            var bytes = ByteBuffer()
            for _ in 0..<64 {
                bytes.writeInteger(FrameHeader(stream: 7, type: .data, length: payload).packed)
                bytes.writeRepeatingByte(7, count: payload)
            }
            var pieces: [ByteBuffer] = []
            while let piece = bytes.readSlice(length: min(reads, max(1, bytes.readableBytes))) { pieces.append(piece) }
            var decoder = FrameDecoder()
            return Steps(
                prepare: {},
                run: {
                    for piece in pieces {
                        decoder.feed(piece)
                        while legal({ try decoder.next() }) != nil {}
                    }
                })
        }
    }
}

extension Open {
    /// A typical OPEN from a worker.
    static let worker = Open(destination: .service("apiserver"), source: "192.168.10.17:43210")
}
