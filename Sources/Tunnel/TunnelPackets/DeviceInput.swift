import Glibc
import NIOCore
import NIOPosix
import Support
import Synchronization
import TunnelTransport

/// Reads a TUN or TAP device.
///
/// One event loop reads at a time, which keeps the packets in order, and that task moves to the loop that they are for. A queue for
/// each loop would not spare packets the hop between loops, and a persistent device cannot get more queues without being deleted.
///
/// The device is read regardless of the state of the links. Holding back would only move the backlog into the kernel's FIFO,
/// where one destination or flow delays all others; the sessions' queues are fair.
final class DeviceInput: Sendable {
    /// One for each consumer.
    private let channels = Mutex<[any Channel]>([])

    /// Reads from copies of the file descriptor, until the device is deleted.
    /// - Parameter format: asked for each batch.
    func start(_ descriptor: CInt, consumers: [PacketDevice.Consumer], format: @escaping @Sendable () -> ReadFormat) async throws
    {
        for (eventLoop, handler) in consumers {
            let own: CInt = fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
            guard own >= 0 else { throw IOError(errnoCode: errno, reason: "dup") }
            let channel: any Channel = try await NIOPipeBootstrap(group: eventLoop)
                .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: ReadFormat.largestRead))
                .channelOption(.autoRead, value: false)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            DeviceReader(descriptor: own, format: format, handler: handler, handOver: self.handOver))
                    }
                }
                .takingOwnershipOfDescriptor(input: own).get()
            self.channels.withLock { $0.append(channel) }
        }
        self.handOver(to: 0)
    }

    func stop() async {
        let channels: [any Channel] = self.channels.withLock { $0.takeAll() }
        // A channel is closed already if the device was deleted.
        for channel in channels { try? await channel.close() }
    }

    /// Through the mailbox, and so after the packets that are on their way to that loop.
    private func handOver(to index: Int) {
        guard let channel = self.channels.withLock({ $0.dropFirst(index).first }) else { return }
        LoopMailbox.of(channel.eventLoop).post { channel.setOptionIfPossible(.autoRead, value: true) }
    }
}
