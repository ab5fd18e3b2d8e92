import CEventFD
import CoreMetrics
import NIOCore
import NIOPosix
import Timing

#if canImport(Glibc)
import Glibc
#endif

/// Keeps an event loop from sleeping while ``PollingPolicy`` says so. Bound to that loop; does nothing until it is started.
///
/// NIO has no such mode, so this is the handler of a channel that always has something to read. While that is read, the selector
/// returns at once, with the events of all other channels too.
package final class BusyPoller: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer

    private let eventLoop: any EventLoop
    private let idleTurns: Counter
    private var policy = PollingPolicy()
    private var context: ChannelHandlerContext?
    /// Whether the channel is being read; it is once more after the policy has stopped.
    private var isReading = false
    private var hasWorked = false
    private var turnBegan = Moment.now

    init(eventLoop: any EventLoop, idleTurns: Counter) {
        self.eventLoop = eventLoop
        self.idleTurns = idleTurns
    }

    /// Takes one descriptor, until the loop ends.
    ///
    /// Does nothing under a ``CPUQuota``: polling would use it up, and all traffic would stand still for the rest of each period.
    ///
    /// - Parameter onFailure: told why it could not start, as for lack of descriptors. The loop then sleeps as it would without.
    package func start(onFailure: @escaping (any Error) -> Void) {
        guard !CPUQuota.isSet else { return }
        let descriptor = eventfd(0, CInt(EFD_SEMAPHORE | EFD_CLOEXEC | EFD_NONBLOCK))
        guard descriptor >= 0 else { return onFailure(IOError(errnoCode: errno, reason: "eventfd")) }
        // Each read takes one from this count, which lasts for a million years.
        eventfd_write(descriptor, .max - 1)
        let handler = NIOLoopBound(self, eventLoop: self.eventLoop)
        NIOPipeBootstrap(group: self.eventLoop)
            .channelOption(.autoRead, value: false)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: MemoryLayout<eventfd_t>.size))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(handler.value) }
            }
            .takingOwnershipOfDescriptor(input: descriptor)
            .assumeIsolated().whenFailure(onFailure)
    }

    /// A small message has come: an answer to it, or the next one, may follow soon.
    func message() {
        guard self.context != nil else { return }
        self.policy.message(now: .now)
        self.poll()
    }

    /// A stream is being opened, at either end: several messages will follow.
    func opening() {
        guard self.context != nil else { return }
        self.policy.opening(now: .now)
        self.poll()
    }

    private func poll() {
        self.hasWorked = true
        guard self.policy.isPolling, !self.isReading, let context = self.context else { return }
        self.isReading = true
        context.read()
    }

    /// This turn of the loop has something to do.
    func worked() { self.hasWorked = true }

    package func channelActive(context: ChannelHandlerContext) { self.context = context }

    package func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    /// What is read means nothing.
    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {}

    package func channelReadComplete(context: ChannelHandlerContext) {
        self.isReading = self.policy.isPolling
        guard self.isReading else { return }
        context.read()
        // Tasks run when all events of the turn are known.
        self.eventLoop.assumeIsolated().execute { self.endTurn() }
    }

    private func endTurn() {
        let ended = Moment.now
        guard !self.hasWorked else {
            (self.hasWorked, self.turnBegan) = (false, ended)
            return
        }
        // The program that is to answer may be waiting for this very processor.
        sched_yield()
        let now = Moment.now
        self.policy.idled(for: now - self.turnBegan, yield: now - ended, now: now)
        self.turnBegan = now
        self.idleTurns.increment()
    }
}
