import NIOCore
import TunnelWire

/// What servers of different timelines tell each other in place of linking.
package struct TimelineReport: Equatable, Sendable {
    /// More do not fit into a request.
    private static let tokenLimit: Int = 14_000

    package var name: ServerName
    package var installation: WireID
    package var cluster: WireID
    package var timeline: Timeline?
    package var committed: CommitIndex
    package var hasLeader: Bool = false
    package var isOnlyVoter: Bool = false
    /// A `digest` of each enrolled token; nil if there are too many.
    package var tokens: Set<UInt32>?

    package init(name: ServerName, installation: WireID, cluster: WireID, timeline: Timeline?, committed: CommitIndex) {
        self.name = name
        self.installation = installation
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
        guard flags & 8 != 0 else { return }
        var tokens: Set<UInt32> = []
        for _ in 0..<(try buffer.readWire(UInt16.self, "token count")) {
            tokens.insert(try buffer.readWire(UInt32.self, "token digest"))
        }
        self.tokens = tokens
    }
}
