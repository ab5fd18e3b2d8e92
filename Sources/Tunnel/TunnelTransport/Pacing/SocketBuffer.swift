import Glibc
import NIOCore
import Synchronization

/// Notices when `tcp_wmem` or `tcp_rmem` holds a link back, and lifts that cap if the process has CAP_NET_ADMIN.
///
/// The sysctls are meant for one connection, but a link carries all those of a worker. A size that is set turns the kernel's
/// autotuning off, so it is set only once that has stopped growing a buffer that is in full use.
package struct SocketBuffer {
    enum Direction: String {
        case send = "net.ipv4.tcp_wmem"
        case receive = "net.ipv4.tcp_rmem"
    }

    /// This many bytes are only a limit: the session bounds what is in flight.
    private static let liftedSize: CInt = 64 << 20
    private static let checkSpacing: Int = 8 << 20
    /// Below it, the unsent bytes alone can fill much of a buffer.
    private static let leastSize: Int = 1 << 20
    /// On a shorter path, the default buffers suffice for more than a link can encrypt.
    private static let leastRoundTrip: Duration = .milliseconds(4)
    /// SO_MEMINFO of <asm-generic/socket.h>.
    private static let memoryOption: CInt = 55
    private static let lastLimited = Mutex<[Direction: ContinuousClock.Instant]>([:])

    /// The sysctls that have held a link of this process back in the last hour.
    package static var limitingSysctls: [String] {
        self.lastLimited.withLock { $0.filter { .now - $0.value < .seconds(3_600) }.keys.map(\.rawValue).sorted() }
    }

    private let direction: Direction
    private var unchecked: Int = 0
    private var lastSize: Int = 0

    init(_ direction: Direction) { self.direction = direction }

    mutating func isDue(after bytes: Int) -> Bool {
        self.unchecked += bytes
        return self.unchecked >= max(Self.checkSpacing, 2 * self.lastSize)
    }

    /// Autotuning keeps a buffer above twice what a round trip needs.
    mutating func isCapped(size: Int, isFull: Bool, on path: TCPSample) -> Bool {
        let hasGrown: Bool = size != self.lastSize
        self.lastSize = size
        // With a queue on the path, more in flight would only lengthen that.
        return !hasGrown && isFull && (Self.leastSize..<Int(Self.liftedSize)).contains(size)
            && path.shortestRoundTrip >= Self.leastRoundTrip && path.roundTrip < path.shortestRoundTrip * 1.5
    }

    /// A sender is woken when a third of its buffer is free. Autotuning keeps a receive window at most half full.
    private static func isFull(_ used: Int, of room: Int) -> Bool { Double(used) >= Double(room) * 0.65 }

    /// Nil if the socket is closed.
    private static func memory(of socket: CInt) -> (receiveSize: Int, sendSize: Int, queued: Int)? {
        // SK_MEMINFO_RCVBUF is at 1, SNDBUF at 3, and WMEM_QUEUED at 5.
        var memory = [UInt32](repeating: 0, count: 6)
        var length = socklen_t(4 * memory.count)
        guard getsockopt(socket, SOL_SOCKET, Self.memoryOption, &memory, &length) == 0 else { return nil }
        return (Int(memory[1]), Int(memory[3]), Int(memory[5]))
    }

    static func isSendBufferFull(of channel: any Channel) -> Bool {
        guard let memory = channel.descriptor.flatMap(Self.memory) else { return false }
        return Self.isFull(memory.queued, of: memory.sendSize)
    }

    mutating func check(_ channel: any Channel) {
        self.unchecked = 0
        let isSend: Bool = self.direction == .send
        guard let socket = channel.descriptor, let info = TCPInfo.of(channel), let path = info.path,
            let memory = Self.memory(of: socket)
        else { return }
        // How much of a receive buffer the kernel offers as the window depends on the network driver.
        let isFull: Bool =
            isSend
            ? Self.isFull(memory.queued, of: memory.sendSize) : Self.isFull(info.receivedPerRoundTrip, of: info.receiveWindow)
        guard self.isCapped(size: isSend ? memory.sendSize : memory.receiveSize, isFull: isFull, on: path) else { return }
        // The kernel doubles it.
        var size: CInt = Self.liftedSize / 2
        guard setsockopt(socket, SOL_SOCKET, isSend ? SO_SNDBUFFORCE : SO_RCVBUFFORCE, &size, 4) == 0 else {
            Self.lastLimited.withLock { $0[self.direction] = .now }
            return
        }
        if !isSend { setsockopt(socket, CInt(IPPROTO_TCP), TCP_WINDOW_CLAMP, &size, 4) }
    }
}
