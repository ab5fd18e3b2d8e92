import DequeModule
import Foundation
import Synchronization

/// Two TAP devices joined by a thread that delays the packets of one direction, without reordering them.
final class DelayedLink: Sendable {
    private let isStopped = Atomic<Bool>(false)
    private let delayNanoseconds = Atomic<UInt64>(0)

    private static let devices = Atomic<Int>(0)
    private static let queueLimit = 20_000

    /// Creates both devices in `namespace`. The delay applies to packets that enter at `from`.
    init(from: String, to: String, in namespace: String) throws {
        let first = try Self.makeTap(from, in: namespace)
        do {
            let ends = [first, try Self.makeTap(to, in: namespace)]
            Thread.detachNewThread { [self] in
                self.forward(ends)
                for end in ends { close(end) }
            }
        } catch {
            close(first)
            throw error
        }
    }

    /// Packets that are already queued keep their departure times.
    func setDelay(_ delay: Duration) { self.delayNanoseconds.store(UInt64(delay / .nanoseconds(1)), ordering: .relaxed) }

    func stop() { self.isStopped.store(true, ordering: .relaxed) }

    /// The file descriptor stays valid when its device moves to another namespace.
    private static func makeTap(_ name: String, in namespace: String) throws -> Int32 {
        // The device starts out in this process's namespace, where concurrent runs need distinct names.
        let temporary = "gt\(getpid() % 100_000)x\(Self.devices.add(1, ordering: .relaxed).newValue % 100_000)"
        let device = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)
        guard device >= 0 else { throw TestError("cannot open /dev/net/tun: \(String(cString: strerror(errno)))") }
        // struct ifreq of linux/if.h: 16 bytes of name, then the flags IFF_TAP | IFF_NO_PI.
        var request = [UInt8](repeating: 0, count: 40)
        for (index, byte) in temporary.utf8.prefix(15).enumerated() { request[index] = byte }
        (request[16], request[17]) = (0x02, 0x10)
        let tunSetInterface: UInt = 0x4004_54ca
        do {
            guard ioctl(device, tunSetInterface, &request) == 0 else {
                throw TestError("cannot create the TAP device \(temporary): \(String(cString: strerror(errno)))")
            }
            try Command.run(["ip", "link", "set", temporary, "netns", namespace])
            try Command.run(["ip", "-n", namespace, "link", "set", temporary, "name", name])
        } catch {
            close(device)
            throw error
        }
        return device
    }

    private func forward(_ ends: [Int32]) {
        var queues: [Deque<(due: UInt64, packet: [UInt8])>] = [[], []]
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while !self.isStopped.load(ordering: .relaxed) {
            let now = DispatchTime.now().uptimeNanoseconds
            for side in 0...1 {
                while let (due, packet) = queues[side].first, due <= now {
                    _ = write(ends[1 - side], packet, packet.count)
                    queues[side].removeFirst()
                }
            }
            let wait = min(queues.compactMap { $0.first?.due }.min().map { $0 - now } ?? .max, 100_000_000)
            var polls = ends.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            // poll(2) counts whole milliseconds. Sleep through a remainder in short steps, since packets may arrive meanwhile.
            if wait < 1_000_000 { usleep(UInt32(min(wait / 1_000, 200))) }
            poll(&polls, 2, Int32(wait / 1_000_000))
            for side in 0...1 where polls[side].revents & Int16(POLLIN) != 0 {
                while queues[side].count < Self.queueLimit {
                    let count = read(ends[side], &buffer, buffer.count)
                    guard count > 0 else { break }
                    // Timed after each read: this thread may have been preempted since the poll, before the packet was sent.
                    let delay = side == 0 ? self.delayNanoseconds.load(ordering: .relaxed) : 0
                    queues[side].append((DispatchTime.now().uptimeNanoseconds + delay, Array(buffer[..<count])))
                }
            }
        }
    }
}
