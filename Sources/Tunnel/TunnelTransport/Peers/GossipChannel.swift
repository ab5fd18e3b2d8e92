import DequeModule
import NIOCore
import TunnelWire

/// Fragments and reassembles cluster messages on one data session. Sans-IO.
///
/// The channel has its own flow control, so that a long message cannot monopolise the session: at most
/// ``ClusterLimits/gossipWindow`` bytes are in flight, and the rest waits here while other frames pass.
package struct GossipChannel: Sendable {
    private var queue: Deque<ByteBuffer> = []
    /// For each fragment in `queue`, whether it ends its message.
    private var lasts: Deque<Bool> = []
    /// Bytes that wait for credit.
    package private(set) var queuedBytes = 0
    private var credit = ClusterLimits.gossipWindow
    private var peerCredit = ClusterLimits.gossipWindow
    private var owedCredit = 0
    private var assembler = FragmentAssembler()

    /// The queue holds one message of the maximum size plus 1 MiB.
    private static let queueLimit = ClusterLimits.dataMessage + (1 << 20)

    package init() {}

    /// Bytes of queued fragments and of the incomplete incoming message.
    package var heldBytes: Int { self.assembler.heldBytes + self.queuedBytes }

    /// The channel's state during a handoff, carried along with its session.
    package struct Frozen: Sendable {
        /// Queued fragments, and whether each ends its message.
        package var fragments: [(bytes: ByteBuffer, isLast: Bool)] = []
        /// In bytes: what we may send, what the peer may send, and what is not yet granted back to the peer.
        package var credit = ClusterLimits.gossipWindow
        package var peerCredit = ClusterLimits.gossipWindow
        package var owedCredit = 0
        /// The beginning of a message from the peer.
        package var incomplete = ByteBuffer()

        package init() {}
    }

    package func freeze() -> Frozen {
        var frozen = Frozen()
        frozen.fragments = zip(self.queue, self.lasts).map { ($0, $1) }
        frozen.credit = self.credit
        frozen.peerCredit = self.peerCredit
        frozen.owedCredit = self.owedCredit
        frozen.incomplete = self.assembler.incomplete
        return frozen
    }

    package init(thawing frozen: Frozen) {
        self.queue = Deque(frozen.fragments.map(\.bytes))
        self.lasts = Deque(frozen.fragments.map(\.isLast))
        self.queuedBytes = frozen.fragments.reduce(0) { $0 + $1.bytes.readableBytes }
        self.credit = frozen.credit
        self.peerCredit = frozen.peerCredit
        self.owedCredit = frozen.owedCredit
        self.assembler = FragmentAssembler(incomplete: frozen.incomplete)
    }

    /// Queues a message. Drops it and returns false if it is too long or the queue is full.
    package mutating func enqueue(_ message: ByteBuffer) -> Bool {
        guard message.readableBytes <= ClusterLimits.dataMessage,
            self.queuedBytes + message.readableBytes <= Self.queueLimit
        else { return false }
        for case .fragment(let bytes, let hasMore) in Gossip.split(message: message) {
            self.queue.append(bytes)
            self.lasts.append(!hasMore)
            self.queuedBytes += bytes.readableBytes
        }
        return true
    }

    /// The next frame to send; nil if the queue is empty or waits for credit.
    package mutating func next() -> Gossip? {
        if self.owedCredit >= ClusterLimits.gossipWindow / 4 {
            let credit = self.owedCredit
            self.peerCredit += credit
            self.owedCredit = 0
            return .credit(UInt32(clamping: credit))
        }
        guard let first = self.queue.first, Self.cost(first) <= self.credit, let isLast = self.lasts.popFirst() else {
            return nil
        }
        self.queue.removeFirst()
        self.queuedBytes -= first.readableBytes
        self.credit -= Self.cost(first)
        return .fragment(first, hasMore: !isLast)
    }

    /// Processes a received frame, and returns the message that it completes, if any. Call `next` afterwards.
    package mutating func take(_ gossip: Gossip) throws(WireError) -> ByteBuffer? {
        switch gossip {
        case .credit(let bytes):
            self.credit += Int(bytes)
            guard self.credit <= ClusterLimits.gossipWindow else {
                throw WireError(.creditExceeded, "gossip credit of \(self.credit) bytes")
            }
            return nil
        case .fragment(let bytes, let hasMore):
            let cost = Self.cost(bytes)
            self.peerCredit -= cost
            guard self.peerCredit >= 0 else { throw WireError(.creditExceeded, "\(bytes.readableBytes) bytes of gossip") }
            self.owedCredit += cost
            return try self.assembler.add(bytes, hasMore: hasMore)
        }
    }

    /// Includes the frame overhead, so that tiny fragments cannot bypass the window.
    private static func cost(_ bytes: ByteBuffer) -> Int { bytes.readableBytes + Limits.frameHeader + 1 }
}

/// Marks the delegate of a session between servers. On any other session, GOSSIP is a protocol violation.
package protocol GossipReceiver: SessionDelegate {}

extension SessionDriver {
    /// Sends a message to the peer: in order, replayed after a link failure, and lost only with the session. Drops it and returns
    /// false if the queue is full.
    package func gossip(_ message: ByteBuffer, by gossipChannel: inout GossipChannel) -> Bool {
        guard !self.isEnded, gossipChannel.enqueue(message) else { return false }
        self.drain(&gossipChannel)
        return true
    }

    /// Processes a received GOSSIP frame, and returns the message that it completes, if any. An error ends the session.
    package func take(_ gossip: Gossip, by gossipChannel: inout GossipChannel) -> ByteBuffer? {
        do throws(WireError) {
            let message = try gossipChannel.take(gossip)
            self.drain(&gossipChannel)
            return message
        } catch {
            self.end(.violation(error))
            return nil
        }
    }

    private func drain(_ gossipChannel: inout GossipChannel) {
        guard !self.isEnded else { return }
        while let gossip = gossipChannel.next() { self.send(.gossip(gossip)) }
    }
}
