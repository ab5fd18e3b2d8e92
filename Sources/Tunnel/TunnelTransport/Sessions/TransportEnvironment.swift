import NIOCore
import Support
import TunnelSession
import TunnelWire

/// What all sessions of an event loop share. A class, so that reading one property does not copy the others.
package final class TransportEnvironment {
    package let eventLoop: any EventLoop
    package let pool: BufferPool
    package let budget: MemoryBudget
    package let metrics: TransportMetrics
    package let timers: TimerQueue
    /// The sum of `SessionDriver.countedStreams`.
    package internal(set) var countedStreams = 0
    /// See ``HedgedOpener``.
    let isHedging: Bool
    let sizing = ReadSizing()
    let dialer: TargetDialer
    /// Empty. Its storage is used for the packets of each read.
    var sparePackets: [Packet] = []
    var load = LoopLoad()
    /// Nil on a server, whose links lead to different lines.
    var uplinkRates: UplinkRates?
    private var poller: DatagramPoller?

    package init(
        eventLoop: any EventLoop, budget: MemoryBudget, metrics: TransportMetrics, isHedging: Bool = true,
        linksShareUplink: Bool = false
    ) {
        self.eventLoop = eventLoop
        self.isHedging = isHedging
        self.uplinkRates = linksShareUplink ? UplinkRates() : nil
        self.pool = BufferPool()
        self.timers = TimerQueue(eventLoop: eventLoop)
        self.budget = budget
        self.metrics = metrics
        self.dialer = TargetDialer(eventLoop: eventLoop, allocator: StreamReadAllocator(pool: self.pool, sizing: self.sizing))
    }

    /// Connects to a target outside any session. `completion` is called once, possibly before this returns.
    package func dial(_ target: DialTarget, timeout: Duration, completion: @escaping (Result<StreamSocket, Refusal>) -> Void) {
        self.dialer.dial(target, timeout: timeout, completion: completion)?()
    }

    /// Created for the first UDP socket.
    func datagramPoller() throws(IOError) -> DatagramPoller {
        if let poller = self.poller { return poller }
        let poller = try DatagramPoller(eventLoop: self.eventLoop)
        self.poller = poller
        return poller
    }

    /// The monotonic clock of the event loops.
    package var now: Instant { .now }
}
