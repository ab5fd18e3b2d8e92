import Glibc
import NIOCore
import NIOPosix
import Synchronization
import TunnelWire

/// Reads and writes a TUN device. One event loop reads, and any thread may write.
///
/// It reads whatever the state of the links. Holding back would only move the backlog into the kernel's FIFO, where one
/// destination or flow delays all others; the sessions' queues are fair.
package final class PacketDevice: Sendable {
    /// It keeps its number when the device is replaced, so a write never goes to another file.
    private let descriptor = Atomic<CInt>(-1)
    private let metrics = PacketMetrics.shared

    package init() {}

    /// Takes ownership of the file descriptor, and reads it until the device is deleted.
    package func attach(_ opened: CInt, on eventLoop: any EventLoop, handler: @escaping @Sendable (Packet) -> Void) async throws {
        let previous = self.descriptor.load(ordering: .acquiring)
        let copy = previous < 0 ? fcntl(opened, F_DUPFD_CLOEXEC, 0) : dup2(opened, previous)
        guard copy >= 0, fcntl(copy, F_SETFD, FD_CLOEXEC) == 0 else {
            defer { close(opened) }
            throw IOError(errnoCode: errno, reason: "dup")
        }
        self.descriptor.store(copy, ordering: .releasing)
        _ = try await NIOPipeBootstrap(group: eventLoop)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: Reader.largestRead))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Reader(descriptor: copy, handler: handler))
                }
            }
            .takingOwnershipOfDescriptor(input: opened).get()
    }

    package func write(_ packet: Packet) {
        let descriptor = self.descriptor.load(ordering: .acquiring)
        let count = packet.payload.withUnsafeReadableBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count < 0 { self.metrics.dropped(.device) } else { self.metrics.written.increment() }
    }
}

/// NIO polls again after each packet, because it takes a short read for the end of the input. So this reads the rest of a batch.
private final class Reader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    static let largestRead = Limits.framePayload + Packet.offloadHeaderLength
    private static let batchBytes = 256 << 10
    private static let batchCount = 64

    private let descriptor: CInt
    private let handler: (Packet) -> Void
    private var buffer = ByteBufferAllocator().buffer(capacity: Reader.batchBytes)
    private var lengths: [Int] = []

    init(descriptor: CInt, handler: @escaping (Packet) -> Void) { (self.descriptor, self.handler) = (descriptor, handler) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.buffer.clear()
        self.lengths.removeAll(keepingCapacity: true)
        self.lengths.append(self.buffer.writeImmutableBuffer(self.unwrapInboundIn(data)))
        while self.lengths.count < Self.batchCount, self.buffer.writableBytes >= Self.largestRead {
            let length = self.buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) {
                max(0, read(self.descriptor, $0.baseAddress, $0.count))
            }
            guard length > 0 else { break }
            self.lengths.append(length)
        }
        PacketMetrics.shared.read.increment(by: self.lengths.count)
        for length in self.lengths {
            guard let packet = self.buffer.readSlice(length: length).flatMap(Packet.init) else {
                PacketMetrics.shared.dropped(.malformed)
                continue
            }
            self.handler(packet)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
