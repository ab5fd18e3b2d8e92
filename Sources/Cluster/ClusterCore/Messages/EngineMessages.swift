import ClusterAPI
import NIOCore
import TunnelWire

/// What servers tell each other once etcd is involved. Any other cluster sends only a `copy`, after a disk has gone back.
package enum EngineMessage: Equatable, Sendable {
    case report(EngineReport)
    /// Asks for a `copy`.
    case fetch
    /// The sender's state as it is stored, for a server that has missed a migration or cannot get the latest state from etcd,
    /// or unasked for a leader that is only behind.
    case copy(AssignmentState, ballot: Ballot, settled: Ballot)

    var channel: ClusterChannel {
        if case .copy = self { .data } else { .control }
    }

    func write(into buffer: inout ByteBuffer) {
        switch self {
        case .report(let report):
            buffer.writeInteger(UInt8(1))
            report.write(into: &buffer)
        case .fetch: buffer.writeInteger(UInt8(2))
        case .copy(let state, let ballot, let settled):
            buffer.writeInteger(UInt8(3))
            state.write(into: &buffer)
            ballot.write(into: &buffer)
            settled.write(into: &buffer)
        }
    }

    init(reading buffer: inout ByteBuffer) throws(WireError) {
        switch try buffer.readWire(UInt8.self, "kind of engine message") {
        case 1: self = .report(try EngineReport(reading: &buffer))
        case 2: self = .fetch
        case 3:
            let state = try AssignmentState(reading: &buffer, hasRecords: true)
            self = .copy(state, ballot: try Ballot(readingBounded: &buffer), settled: try Ballot(readingBounded: &buffer))
        case let kind: throw WireError(.malformed, "unknown kind of engine message \(kind)")
        }
    }
}

/// Where a server stands. Sent periodically, and when it changes.
package struct EngineReport: Equatable, Sendable {
    enum Role: Equatable, Sendable {
        case follower
        /// The sender holds etcd's leader key.
        case leader
        /// The sender has just released the leader key, and the other servers leave it to the named one.
        case yielding(to: ServerName)
    }

    /// The position of the sender's committed state.
    var position: StatePosition
    var role: Role
    /// Nil if it sees this cluster's state in etcd.
    var etcdProblem: String?

    func write(into buffer: inout ByteBuffer) {
        self.position.era.write(into: &buffer)
        self.position.ballot.write(into: &buffer)
        buffer.writeWireText(self.etcdProblem ?? "")
        switch self.role {
        case .follower: buffer.writeInteger(UInt8(1))
        case .leader: buffer.writeInteger(UInt8(2))
        case .yielding(let name):
            buffer.writeInteger(UInt8(3))
            buffer.writeWireName(name)
        }
    }
}

extension EngineReport {
    init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.position = StatePosition(era: try Era(reading: &buffer), ballot: try Ballot(readingBounded: &buffer))
        let problem = try buffer.readWireText("etcd problem")
        self.etcdProblem = problem.isEmpty ? nil : problem
        switch try buffer.readWire(UInt8.self, "role") {
        case 1: self.role = .follower
        case 2: self.role = .leader
        case 3: self.role = .yielding(to: try buffer.readWireName("successor"))
        case let role: throw WireError(.malformed, "unknown role \(role)")
        }
    }
}

extension Ballot {
    /// For a term that is adopted without an election: it must leave room for the next one.
    package init(readingBounded buffer: inout ByteBuffer) throws(WireError) {
        self.init(term: try buffer.readClusterNumber("term"), sequence: try buffer.readClusterNumber("sequence"))
    }
}
