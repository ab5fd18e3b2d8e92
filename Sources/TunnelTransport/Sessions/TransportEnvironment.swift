import NIOCore
import Timing
import TunnelSession

/// What all sessions of an event loop share. An object, so that asking it for one thing does not copy the others.
package final class TransportEnvironment {
    package let eventLoop: any EventLoop
    package let pool: BufferPool
    package let budget: MemoryBudget
    package let metrics: TransportMetrics
    package let poller: BusyPoller
    /// See ``HedgedOpener``.
    let isHedging: Bool
    let sizing = ReadSizing()
    let dialer: TargetDialer

    package init(eventLoop: any EventLoop, budget: MemoryBudget, metrics: TransportMetrics, isHedging: Bool = true) {
        self.eventLoop = eventLoop
        self.isHedging = isHedging
        self.pool = BufferPool()
        self.budget = budget
        self.metrics = metrics
        self.poller = BusyPoller(eventLoop: eventLoop, idleTurns: metrics.idleTurns)
        self.dialer = TargetDialer(eventLoop: eventLoop, allocator: StreamReadAllocator(pool: self.pool, sizing: self.sizing))
    }

    /// The monotonic clock of the event loops.
    package var now: Moment { .now }
}
