import NIOCore
import TunnelWire

/// What servers tell each other that do not take each other's state: those of different timelines, or after a `History` has forked.
package struct TimelineReport: Equatable, Sendable {
    /// More do not fit into a request.
    private static let tokenLimit: Int = 14_000
    private static let listLimit: Int = 64

    package var name: ServerName
    package var installation: WireID
    package var cluster: WireID
    package var timeline: Timeline?
    package var committed: CommitIndex
    package var hasLeader: Bool = false
    package var isOnlyVoter: Bool = false
    /// A `digest` of each enrolled token; nil if there are too many.
    package var tokens: Set<UInt32>?
    /// The voter id.
    package var voter: WireID
    package var history = History()
    /// The linked peers that lack what it has committed.
    package var refused: Set<ServerName> = []
    /// The voter ids of the controllers that its side has removed.
    package var removed: Set<WireID> = []

    package init(name: ServerName, installation: WireID, cluster: WireID, timeline: Timeline?, committed: CommitIndex) {
        self.name = name
        self.installation = installation
        self.voter = installation
        self.cluster = cluster
        self.timeline = timeline
        self.committed = committed
    }

    package static func digest(worker: String, tokenID: String) -> UInt32 {
        UInt32(truncatingIfNeeded: FNV1a.hash("\(worker) \(tokenID)".utf8))
    }

    /// Whether it was restored, and no other controller has joined it.
    package var isLoneRestore: Bool { self.timeline != nil && self.isOnlyVoter }

    /// Whether it was restored, and has not led since.
    package var isUntouched: Bool { self.isOnlyVoter && self.timeline?.isUntouched(at: self.committed.ballot) ?? false }

    /// Whether the two are of one cluster, and neither takes the other's state.
    package func isApart(from other: TimelineReport) -> Bool {
        guard self.cluster == other.cluster else { return false }
        let hasForked: Bool = self.hasChanges(beyond: other) && other.hasChanges(beyond: self)
        return self.timeline?.id != other.timeline?.id || hasForked || self.refuses(other) || other.refuses(self)
    }

    /// The followers of a refused leader count too.
    private func refuses(_ other: TimelineReport) -> Bool {
        let followsOther: Bool = !self.refused.isEmpty && !self.hasLeader && other.hasLeader
        return self.refused.contains(other.name) || (followsOther && self.hasChanges(beyond: other))
    }

    private func hasChanges(beyond other: TimelineReport) -> Bool {
        !other.history.contains(self.history.committed(at: self.committed.ballot))
    }

    package var message: ByteBuffer {
        var buffer = ByteBuffer()
        let tokens: Set<UInt32>? = self.tokens.flatMap { $0.count <= Self.tokenLimit ? $0 : nil }
        buffer.writeWireName(self.name)
        self.installation.write(into: &buffer)
        self.cluster.write(into: &buffer)
        self.committed.write(into: &buffer)
        buffer.writeInteger(UInt8(flags: self.timeline != nil, self.hasLeader, self.isOnlyVoter, tokens != nil))
        self.timeline?.write(into: &buffer)
        if let tokens {
            buffer.writeInteger(UInt16(tokens.count))
            for token in tokens { buffer.writeInteger(token) }
        }
        self.voter.write(into: &buffer)
        self.history.write(into: &buffer)
        buffer.writeInteger(UInt8(min(self.refused.count, Self.listLimit)))
        for name in self.refused.prefix(Self.listLimit) { buffer.writeWireName(name) }
        buffer.writeInteger(UInt8(min(self.removed.count, Self.listLimit)))
        for id in self.removed.prefix(Self.listLimit) { id.write(into: &buffer) }
        return buffer
    }

    package init(message: ByteBuffer) throws(WireError) {
        var buffer: ByteBuffer = message
        self.name = try buffer.readWireName("server")
        self.installation = try WireID(reading: &buffer)
        self.cluster = try WireID(reading: &buffer)
        self.committed = try CommitIndex(reading: &buffer)
        let flags: UInt8 = try buffer.readWire(UInt8.self, "flags")
        self.timeline = flags & 1 == 0 ? nil : try Timeline(reading: &buffer)
        self.hasLeader = flags & 2 != 0
        self.isOnlyVoter = flags & 4 != 0
        if flags & 8 != 0 {
            var tokens: Set<UInt32> = []
            for _ in 0..<(try buffer.readWire(UInt16.self, "token count")) {
                tokens.insert(try buffer.readWire(UInt32.self, "token digest"))
            }
            self.tokens = tokens
        }
        self.voter = try WireID(reading: &buffer)
        self.history = try History(reading: &buffer)
        for _ in 0..<(try buffer.readWire(UInt8.self, "refusal count")) { self.refused.insert(try buffer.readWireName("server")) }
        for _ in 0..<(try buffer.readWire(UInt8.self, "removal count")) { self.removed.insert(try WireID(reading: &buffer)) }
    }
}
