import ClusterAPI
import NIOCore
import TunnelWire

extension StoredState {
    /// The encoded record; `ClusterFile` adds the checksum.
    package func encoded() -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeInteger(self.generation)
        buffer.writeInteger(self.term)
        buffer.writeInteger(UInt8(self.votedFor == nil ? 0 : 1))
        self.votedFor?.write(into: &buffer)
        self.ballot.write(into: &buffer)
        self.settled.write(into: &buffer)
        self.state.write(into: &buffer)
        return buffer
    }

    package init(decoding buffer: ByteBuffer, hasRecords: Bool = false) throws(WireError) {
        var buffer = buffer
        self.init(
            generation: try buffer.readWire(UInt64.self, "generation"), term: try buffer.readWire(UInt64.self, "term"))
        let hasVote = try buffer.readWire(UInt8.self, "vote flag") != 0
        self.votedFor = hasVote ? try Voter(reading: &buffer) : nil
        self.ballot = try Ballot(reading: &buffer)
        self.settled = try Ballot(reading: &buffer)
        self.state = try AssignmentState(reading: &buffer, hasRecords: hasRecords)
        guard buffer.readableBytes == 0 else { throw WireError(.malformed, "\(buffer.readableBytes) trailing bytes") }
        guard self.ballot.term <= self.term, self.settled <= self.ballot else {
            throw WireError(.malformed, "the ballot is ahead of the term, or behind the committed ballot")
        }
    }
}
