import Glibc
import NIOCore
import NIOPosix
import Synchronization
import TunnelTransport
import TunnelWire

/// Reads and writes a TUN device. Any thread may write.
///
/// One event loop reads at a time, which keeps the packets in order, and that task moves to the loop that they are for. A queue for
/// each loop would not spare packets the hop between loops, and a persistent device cannot get more queues without being deleted.
///
/// It reads whatever the state of the links. Holding back would only move the backlog into the kernel's FIFO, where one
/// destination or flow delays all others; the sessions' queues are fair.
package final class PacketDevice: PacketSink, Sendable {
    /// Takes a batch on its event loop. Returns the index of another consumer if that should rather have got it.
    package typealias Consumer = (eventLoop: any EventLoop, handler: @Sendable ([Packet]) -> Int?)

    /// Whether the kernel takes a kind of packet. The first write tells.
    private enum OffloadSupport: UInt8, AtomicRepresentable {
        case untried, present, absent
    }

    /// It keeps its number when the device is replaced, so a write never goes to another file.
    private let descriptor = Atomic<CInt>(-1)
    private let header = Atomic<DeviceHeader>(.basic)
    /// Some kernels send `OverlaySegments`, but take them only behind an Ethernet header.
    private let segmentSupport = Atomic<OffloadSupport>(.absent)
    private let runSupport = Atomic<OffloadSupport>(.untried)
    /// One for each consumer.
    private let channels = Mutex<[any Channel]>([])
    private let metrics: PacketMetrics = .shared

    package init() {}

    /// Takes ownership of the file descriptor, and reads it until the device is deleted.
    package func attach(_ opened: CInt, header: DeviceHeader, consumers: [Consumer]) async throws {
        defer { close(opened) }
        let copy: CInt = await self.stopReading().map { dup2(opened, $0) } ?? fcntl(opened, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0, fcntl(copy, F_SETFD, FD_CLOEXEC) == 0 else { throw IOError(errnoCode: errno, reason: "dup") }
        self.header.store(header, ordering: .relaxed)
        self.segmentSupport.store(header == .tunnel ? .untried : .absent, ordering: .relaxed)
        self.descriptor.store(copy, ordering: .releasing)
        for (eventLoop, handler) in consumers {
            let own: CInt = fcntl(opened, F_DUPFD_CLOEXEC, 0)
            guard own >= 0 else { throw IOError(errnoCode: errno, reason: "dup") }
            let channel: any Channel = try await NIOPipeBootstrap(group: eventLoop)
                .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: DeviceReader.largestRead))
                .channelOption(.autoRead, value: false)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            DeviceReader(descriptor: own, header: header, handler: handler, handOver: self.startReading))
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
        LoopMailbox.of(channel.eventLoop).post { try? channel.syncOptions?.setOption(.autoRead, value: true) }
    }

    /// Returns the file descriptor, which stays open; nil if there has been none.
    package func stopReading() async -> CInt? {
        for channel in self.channels.withLock({ exchange(&$0, with: []) }) { try? await channel.close() }
        let descriptor: CInt = self.descriptor.load(ordering: .acquiring)
        return descriptor < 0 ? nil : descriptor
    }

    package func write(_ packets: ArraySlice<Packet>) {
        let failures: Int = self.failures(writing: packets)
        self.metrics.written.increment(by: packets.count - failures)
        if failures > 0 { self.metrics.dropped(.device, failures) }
    }

    private func failures(writing packets: ArraySlice<Packet>) -> Int {
        var failures: Int = 0
        var rest: ArraySlice<Packet> = packets
        while let packet = rest.first {
            if self.runSupport.load(ordering: .relaxed) != .absent, let run = DatagramRun(startOf: rest) {
                if !Self.attempt(self.runSupport, { run.withJoined(self.write(bytes:)) }) {
                    failures += run.packets.count { !self.write($0) }
                }
                rest = rest[run.packets.endIndex...]
            } else {
                if !self.write(packet) { failures += 1 }
                rest = rest.dropFirst()
            }
        }
        return failures
    }

    private func write(_ packet: Packet) -> Bool {
        let writeWhole: () -> CInt? = { packet.payload.withUnsafeReadableBytes(self.write(bytes:)) }
        guard packet.hasOverlaySegments else { return writeWhole() == nil }
        if Self.attempt(self.segmentSupport, writeWhole) { return true }
        var segments: [Packet] = []
        packet.forEachSegment { segments.append($0) }
        return self.failures(writing: segments[...]) == 0
    }

    private static func attempt(_ support: borrowing Atomic<OffloadSupport>, _ write: () -> CInt?) -> Bool {
        guard support.load(ordering: .relaxed) != .absent else { return false }
        let error: CInt? = write()
        if error == nil || error == EINVAL {
            _ = support.compareExchange(expected: .untried, desired: error == nil ? .present : .absent, ordering: .relaxed)
        }
        return error == nil
    }

    /// Returns `errno` if it fails.
    private func write(bytes payload: UnsafeRawBufferPointer) -> CInt? {
        let descriptor: CInt = self.descriptor.load(ordering: .acquiring)
        let format: DeviceHeader = self.header.load(ordering: .relaxed)
        if format == .basic { return Glibc.write(descriptor, payload.baseAddress, payload.count) < 0 ? errno : nil }
        return withUnsafeTemporaryAllocation(byteCount: DeviceHeader.tunnel.rawValue, alignment: 2) { header in
            format.convertFromWire(payload, into: header)
            let ip = UnsafeMutableRawBufferPointer(mutating: .init(rebasing: payload[Packet.offloadHeaderLength...]))
            return withUnsafeTemporaryAllocation(of: iovec.self, capacity: 2) { parts in
                parts[0] = iovec(iov_base: header.baseAddress, iov_len: format.rawValue)
                parts[1] = iovec(iov_base: ip.baseAddress, iov_len: ip.count)
                return writev(descriptor, parts.baseAddress, 2) < 0 ? errno : nil
            }
        }
    }
}

extension DeviceHeader: AtomicRepresentable {}
