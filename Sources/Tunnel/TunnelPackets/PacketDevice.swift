import Glibc
import NIOCore
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Reads and writes the TUN device, and the TAP device of the shortcut. Any thread may write.
package final class PacketDevice: PacketSink, Sendable {
    /// Takes a batch on its event loop. Returns the index of another consumer if that should rather have got it.
    package typealias Consumer = (eventLoop: any EventLoop, handler: @Sendable ([Packet]) -> Int?)

    private struct Output {
        /// Its file descriptor keeps its number when the device is replaced, so a write never goes to another file.
        var writer: DeviceWriter?
        var endpoints = OverlayEndpoints()
        var shortcut: ShortcutWriter?
        var table = ShortcutTable()
    }

    private let output = Mutex(Output())
    private let rewrittenPorts = Mutex<[Int]>([])
    private let input = DeviceInput()
    private let shortcutInput = DeviceInput()
    private let queueDrops = Mutex<[String: Int]>([:])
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
        try await self.input.start(opened, consumers: consumers) {
            .packets(header, rewrittenPorts: self.rewrittenPorts.withLock { $0 })
        }
    }

    /// Returns the file descriptor, which stays open; nil if there has been none.
    package func stopReading() async -> CInt? {
        await self.input.stop()
        return self.output.withLock { $0.writer?.descriptor }
    }

    /// Takes ownership of the TAP device's file descriptor.
    package func attachShortcut(_ descriptor: CInt, consumers: [Consumer]) async throws {
        await self.detachShortcut()
        self.output.withLock { $0.shortcut = ShortcutWriter(taking: descriptor) }
        try await self.shortcutInput.start(descriptor, consumers: consumers) { .frames(self.output.withLock { $0.table }) }
    }

    package func detachShortcut() async {
        await self.shortcutInput.stop()
        // Closing deletes the device, which takes too long for the lock.
        _ = self.output.withLock { $0.shortcut.take() }
    }

    /// Nil until the device is open.
    package var offloadMode: OffloadMode? { self.output.withLock { $0.writer?.mode } }

    package func set(_ endpoints: OverlayEndpoints) { self.output.withLock { $0.endpoints = endpoints } }

    package func set(_ table: ShortcutTable) { self.output.withLock { $0.table = table } }

    /// Names the UDP ports of overlays whose addresses netfilter may rewrite; see `OverlayChecksum`.
    package func set(rewrittenPorts ports: [Int]) { self.rewrittenPorts.withLock { $0 = ports } }

    /// Takes the kernel's count of the packets that found a device's queue full. A new device counts from 0.
    package func set(queueDrops total: Int, of device: String) {
        let before: Int = self.queueDrops.withLock { $0.updateValue(total, forKey: device) } ?? 0
        self.metrics.dropped(.deviceQueue, total < before ? total : total - before)
    }

    package func write(_ packets: ArraySlice<Packet>) {
        let output: Output = self.output.withLock { $0 }
        var failures: Int = 0
        var rest: ArraySlice<Packet> = packets
        func writeWrapped(upTo end: Int) {
            guard end > rest.startIndex else { return }
            failures += output.writer?.write(rest[..<end], endpoints: output.endpoints) ?? end - rest.startIndex
            rest = rest[end...]
        }
        if let shortcut = output.shortcut {
            for (index, packet) in zip(packets.indices, packets) {
                guard let (arrival, label) = output.table.arrival(of: packet) else { continue }
                writeWrapped(upTo: index)
                if shortcut.write(arrival, of: packet, label: label) { rest = rest.dropFirst() }
            }
        }
        writeWrapped(upTo: packets.endIndex)
        self.metrics.written.increment(by: packets.count - failures)
        if failures > 0 { self.metrics.dropped(.device, failures) }
    }
}
