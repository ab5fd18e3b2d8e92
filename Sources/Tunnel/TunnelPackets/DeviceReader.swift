import Glibc
import NIOCore
import TunnelTransport
import TunnelWire

/// NIO polls again after each packet, because it takes a short read for the end of the input. So this reads the rest of a batch.
final class DeviceReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    static let largestRead: Int = Limits.framePayload + TunnelOffloadHeader.length
    private static let batchBytes: Int = 256 << 10
    private static let batchCount: Int = 128
    /// After this many batches in a row for one other event loop, that loop reads.
    static let handOverStreak: Int = 8

    private let descriptor: CInt
    private let header: DeviceHeader
    /// The UDP ports of overlays whose addresses netfilter may have rewritten.
    private let rewrittenPorts: () -> [Int]
    private let handler: ([Packet]) -> Int?
    private let handOver: (Int) -> Void
    private var buffer = ByteBuffer()
    private var lengths: [Int] = []
    private var packets: [Packet] = []
    /// The last `streak` batches were all for this other event loop.
    private var streakLoop: Int?
    private var streak = 0

    init(
        descriptor: CInt, header: DeviceHeader, rewrittenPorts: @escaping () -> [Int], handler: @escaping ([Packet]) -> Int?,
        handOver: @escaping (Int) -> Void
    ) {
        self.rewrittenPorts = rewrittenPorts
        self.descriptor = descriptor
        self.header = header
        self.handler = handler
        self.handOver = handOver
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.readBatch(after: self.unwrapInboundIn(data))
        PacketMetrics.shared.read.increment(by: self.lengths.count)
        for length in self.lengths {
            var payload: ByteBuffer? = self.buffer.readSlice(length: length)
            payload?.moveReaderIndex(forwardBy: min(length, self.header.excess))
            if let packet = payload.flatMap(Packet.init) {
                self.packets.append(packet)
            } else {
                PacketMetrics.shared.dropped(.malformed)
            }
        }
        let loop: Int? = self.handler(self.packets)
        self.packets.removeAll(keepingCapacity: true)
        self.streak = loop == self.streakLoop ? self.streak + 1 : 1
        self.streakLoop = loop
        guard let loop, self.streak >= Self.handOverStreak else { return }
        self.streakLoop = nil
        context.channel.setOptionIfPossible(.autoRead, value: false)
        self.handOver(loop)
    }

    private func readBatch(after first: ByteBuffer) {
        self.buffer.clear(minimumCapacity: Self.batchBytes)
        self.lengths.removeAll(keepingCapacity: true)
        let rewrittenPorts: [Int] = self.rewrittenPorts()
        self.buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { bytes in
            first.withUnsafeReadableBytes { bytes.copyMemory(from: $0) }
            var rest: UnsafeMutableRawBufferPointer = bytes
            var length: Int = first.readableBytes
            while length > 0 {
                self.header.convertToWire(.init(rebasing: rest[..<length]))
                if !rewrittenPorts.isEmpty, length > self.header.excess {
                    OverlayChecksum.remove(from: .init(rebasing: rest[self.header.excess..<length]), ports: rewrittenPorts)
                }
                self.lengths.append(length)
                rest = .init(rebasing: rest[length...])
                guard self.lengths.count < Self.batchCount, rest.count >= Self.largestRead else { break }
                length = read(self.descriptor, rest.baseAddress, Self.largestRead)
            }
            return bytes.count - rest.count
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
