import Glibc
import NIOCore
import TunnelTransport
import TunnelWire

/// NIO polls again after each packet, because it takes a short read for the end of the input. So this reads the rest of a batch.
final class DeviceReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let batchBytes: Int = 256 << 10
    private static let batchCount: Int = 128
    /// After this many batches in a row for one other event loop, that loop reads.
    static let handOverStreak: Int = 8

    private let descriptor: CInt
    private let format: () -> ReadFormat
    private let handler: ([Packet]) -> Int?
    private let handOver: (Int) -> Void
    private var buffer = ByteBuffer()
    /// What each read has added to the buffer.
    private var reads: [(length: Int, payload: ReadFormat.Payload)] = []
    private var packets: [Packet] = []
    /// The last `streak` batches were all for this other event loop.
    private var streakLoop: Int?
    private var streak = 0

    init(
        descriptor: CInt, format: @escaping () -> ReadFormat, handler: @escaping ([Packet]) -> Int?,
        handOver: @escaping (Int) -> Void
    ) {
        self.descriptor = descriptor
        self.format = format
        self.handler = handler
        self.handOver = handOver
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.readBatch(after: self.unwrapInboundIn(data))
        PacketMetrics.shared.read.increment(by: self.reads.count)
        for (length, payload) in self.reads {
            switch payload {
            case .inPlace(let start): self.add(self.buffer.getSlice(at: self.buffer.readerIndex + start, length: length - start))
            case .copies(let copies): for copy in copies { self.add(copy) }
            case .malformed: self.add(nil)
            }
            self.buffer.moveReaderIndex(forwardBy: length)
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

    private func add(_ payload: ByteBuffer?) {
        guard let packet = payload.flatMap(Packet.init) else { return PacketMetrics.shared.dropped(.malformed) }
        self.packets.append(packet)
    }

    private func readBatch(after first: ByteBuffer) {
        self.buffer.clear(minimumCapacity: Self.batchBytes)
        self.reads.removeAll(keepingCapacity: true)
        let format: ReadFormat = self.format()
        let headroom: Int = format.headroom
        self.buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { bytes in
            first.withUnsafeReadableBytes { UnsafeMutableRawBufferPointer(rebasing: bytes[headroom...]).copyMemory(from: $0) }
            var rest: UnsafeMutableRawBufferPointer = bytes
            var count: Int = first.readableBytes
            while count > 0 {
                let length: Int = headroom + count
                self.reads.append((length, format.convert(.init(rebasing: rest[..<length]))))
                rest = .init(rebasing: rest[length...])
                guard self.reads.count < Self.batchCount, rest.count >= headroom + ReadFormat.largestRead else { break }
                count = read(self.descriptor, rest.baseAddress?.advanced(by: headroom), ReadFormat.largestRead)
            }
            return bytes.count - rest.count
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
