import Glibc
import NIOCore
import NIOPosix
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Reads and writes a TUN device. Any thread may write.
///
/// One event loop reads at a time, which keeps the packets in order, and that task moves to the loop that they are for. A queue for
/// each loop would not spare packets the hop between loops, and a persistent device cannot get more queues without being deleted.
///
/// The device is read regardless of the state of the links. Holding back would only move the backlog into the kernel's FIFO,
/// where one destination or flow delays all others; the sessions' queues are fair.
package final class PacketDevice: PacketSink, Sendable {
    /// Takes a batch on its event loop. Returns the index of another consumer if that should rather have got it.
    package typealias Consumer = (eventLoop: any EventLoop, handler: @Sendable ([Packet]) -> Int?)

    /// The writer's file descriptor keeps its number when the device is replaced, so a write never goes to another file.
    private let output = Mutex<(writer: DeviceWriter?, endpoints: OverlayEndpoints)>((nil, OverlayEndpoints()))
    private let rewrittenPorts = Mutex<[Int]>([])
    /// One for each consumer.
    private let channels = Mutex<[any Channel]>([])
    private let queueDrops = Atomic<Int>(0)
    private let metrics: PacketMetrics = .shared

    package init() {}

    /// Takes ownership of the file descriptor, and reads it until the device is deleted.
    package func attach(_ writer: DeviceWriter, consumers: [Consumer]) async throws {
        let opened: CInt = writer.descriptor
        let header: DeviceHeader = writer.header
        defer { close(opened) }
        let copy: CInt = await self.stopReading().map { dup2(opened, $0) } ?? fcntl(opened, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0, fcntl(copy, F_SETFD, FD_CLOEXEC) == 0 else { throw IOError(errnoCode: errno, reason: "dup") }
        self.output.withLock {
            $0.writer = writer
            $0.writer?.descriptor = copy
        }
        for (eventLoop, handler) in consumers {
            let own: CInt = fcntl(opened, F_DUPFD_CLOEXEC, 0)
            guard own >= 0 else { throw IOError(errnoCode: errno, reason: "dup") }
            let channel: any Channel = try await NIOPipeBootstrap(group: eventLoop)
                .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: DeviceReader.largestRead))
                .channelOption(.autoRead, value: false)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            DeviceReader(
                                descriptor: own, header: header, rewrittenPorts: { self.rewrittenPorts.withLock { $0 } },
                                handler: handler, handOver: self.startReading))
                    }
                }
                .takingOwnershipOfDescriptor(input: own).get()
            self.channels.withLock { $0.append(channel) }
        }
        self.startReading(on: 0)
    }

    /// Through the mailbox, and so after the packets that are on their way to that loop.
    private func startReading(on index: Int) {
        guard let channel = self.channels.withLock({ $0.dropFirst(index).first }) else { return }
        LoopMailbox.of(channel.eventLoop).post { channel.setOptionIfPossible(.autoRead, value: true) }
    }

    /// Returns the file descriptor, which stays open; nil if there has been none.
    package func stopReading() async -> CInt? {
        let channels: [any Channel] = self.channels.withLock { $0.takeAll() }
        // A channel is closed already if the device was deleted.
        for channel in channels { try? await channel.close() }
        return self.output.withLock { $0.writer?.descriptor }
    }

    /// Nil until the device is open.
    package var offloadMode: OffloadMode? { self.output.withLock { $0.writer?.mode } }

    package func set(_ endpoints: OverlayEndpoints) { self.output.withLock { $0.endpoints = endpoints } }

    /// Names the UDP ports of overlays whose addresses netfilter may rewrite; see `OverlayChecksum`.
    package func set(rewrittenPorts ports: [Int]) { self.rewrittenPorts.withLock { $0 = ports } }

    /// Takes the kernel's count of the packets that found the device's queue full. A new device counts from 0.
    package func set(queueDrops total: Int) {
        let before: Int = self.queueDrops.exchange(total, ordering: .relaxed)
        self.metrics.dropped(.deviceQueue, total < before ? total : total - before)
    }

    package func write(_ packets: ArraySlice<Packet>) {
        let (writer, endpoints) = self.output.withLock { $0 }
        let failures: Int = writer?.write(packets, endpoints: endpoints) ?? packets.count
        self.metrics.written.increment(by: packets.count - failures)
        if failures > 0 { self.metrics.dropped(.device, failures) }
    }
}
