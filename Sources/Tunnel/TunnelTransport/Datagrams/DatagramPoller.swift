import CEpoll
import Glibc
import NIOCore
import NIOPosix
import Synchronization

/// Tells an event loop which of its UDP sockets are readable. Bound to the loop.
///
/// NIO's datagram channel cannot report a datagram's original destination or choose a reply's source, and it keeps a receive
/// buffer for each socket, where flows need thousands. NIO cannot watch a foreign descriptor either. So the sockets of a loop
/// share an epoll instance, and one thread watches those of all loops. It only wakes the loop, which does all the reading.
final class DatagramPoller {
    private static let batch = 64

    /// The receive buffer of all sockets.
    var buffer = ByteBufferAllocator().buffer(capacity: 1 << 16)
    private let epoll: CInt
    private let watcher: Watcher
    private var readers: [CInt: () -> Void] = [:]
    private var events = [epoll_event](repeating: epoll_event(), count: DatagramPoller.batch)

    init(eventLoop: any EventLoop) throws(IOError) {
        self.watcher = try Watcher.shared()
        self.epoll = try checked(epoll_create1(CInt(EPOLL_CLOEXEC)), "epoll_create1")
        let poll = NIOLoopBound({ [weak self] () -> Void in self?.poll() }, eventLoop: eventLoop)
        let mailbox = LoopMailbox.of(eventLoop)
        try self.watcher.add(self.epoll) { mailbox.post { poll.value() } }
    }

    deinit {
        self.watcher.remove(self.epoll)
        close(self.epoll)
    }

    /// Calls `read` whenever `socket` is readable, until `remove`.
    func add(_ socket: CInt, read: @escaping () -> Void) throws(IOError) {
        try control(self.epoll, EPOLL_CTL_ADD, socket, EPOLLIN.rawValue)
        self.readers[socket] = read
    }

    func remove(_ socket: CInt) {
        // `epoll_ctl` fails if the descriptor is closed, which has already removed it from the set.
        if self.readers.removeValue(forKey: socket) != nil { try? control(self.epoll, EPOLL_CTL_DEL, socket, 0) }
    }

    /// Reads one batch. The loop serves its other channels before the next, so a flood cannot monopolise it.
    private func poll() {
        let count = Int(epoll_wait(self.epoll, &self.events, CInt(Self.batch), 0))
        for event in self.events.prefix(max(0, count)) { self.readers[event.data.fd]?() }
        self.watcher.rearm(self.epoll)
    }
}

/// The thread that waits for the epoll instances of all loops. It starts with the first UDP socket.
private final class Watcher: Sendable {
    private static let instance = Mutex<Watcher?>(nil)
    private static let once = EPOLLIN.rawValue | EPOLLONESHOT.rawValue

    private let epoll: CInt
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let wakers = Mutex<[CInt: @Sendable () -> Void]>([:])

    static func shared() throws(IOError) -> Watcher {
        try self.instance.withLock { instance throws(IOError) in
            if let instance { return instance }
            let watcher = Watcher(epoll: try checked(epoll_create1(CInt(EPOLL_CLOEXEC)), "epoll_create1"))
            instance = watcher
            return watcher
        }
    }

    private init(epoll: CInt) {
        self.epoll = epoll
        self.thread.start()
        self.thread.submit { _ in self.run() }
    }

    /// Calls `wake` once when `descriptor` is readable, and again after each `rearm`.
    func add(_ descriptor: CInt, wake: @escaping @Sendable () -> Void) throws(IOError) {
        self.wakers.withLock { $0[descriptor] = wake }
        try control(self.epoll, EPOLL_CTL_ADD, descriptor, Self.once)
    }

    // `epoll_ctl` fails if the descriptor is closed, which has already removed it from the set.
    func rearm(_ descriptor: CInt) { try? control(self.epoll, EPOLL_CTL_MOD, descriptor, Self.once) }

    func remove(_ descriptor: CInt) { self.wakers.withLock { $0[descriptor] = nil } }

    private func run() {
        var event = epoll_event()
        while true {
            guard epoll_wait(self.epoll, &event, 1, -1) == 1 else { continue }
            self.wakers.withLock { $0[event.data.fd] }?()
        }
    }
}

private func control(_ epoll: CInt, _ operation: CInt, _ descriptor: CInt, _ events: UInt32) throws(IOError) {
    var event = epoll_event(events: events, data: epoll_data_t(fd: descriptor))
    try checked(epoll_ctl(epoll, operation, descriptor, &event), "epoll_ctl")
}

/// The result of a system call, or its error.
@discardableResult
func checked(_ result: CInt, _ call: String) throws(IOError) -> CInt {
    guard result >= 0 else { throw IOError(errnoCode: errno, reason: call) }
    return result
}
