import ClusterAPI
import ClusterCore
import NIOCore
import TunnelWire

/// A key under the prefix. Values have the encoding of `cluster.state`, so that the same limits apply when they are read.
enum EtcdKey: Hashable, Sendable {
    /// Which state the other keys make up, with the cluster id and the servers. Every transaction of a leader writes it.
    case head
    /// The leader's name, bound to its lease.
    case leader
    case port(UInt16)
    /// When a port was last freed.
    case freed(UInt16)
    case record(String)

    var name: String {
        switch self {
        case .head: "head"
        case .leader: "leader"
        case .port(let port): "ports/\(port)"
        case .freed(let port): "freed/\(port)"
        case .record(let key): "records/\(key)"
        }
    }

    /// Nil for a key that gotunnel would not write.
    init?(name: String) {
        let parts = name.split(separator: "/", maxSplits: 1)
        let rest = parts.count == 2 ? String(parts[1]) : ""
        switch (parts.first, UInt16(rest)) {
        case ("head", _): self = .head
        case ("leader", _): self = .leader
        case ("ports", let port?) where port > 0: self = .port(port)
        case ("freed", let port?): self = .freed(port)
        case ("records", _) where RecordLimits.isValid(key: rest): self = .record(rest)
        default: return nil
        }
        guard self.name == name else { return nil }
    }
}

/// A new value for a key; nil deletes it.
struct KeyChange: Equatable, Sendable {
    var key: EtcdKey
    var value: ByteBuffer?
    /// The lease that the key is bound to; 0 for none.
    var lease: Int64 = 0
    /// The revision that made the change; 0 for one that is yet to be made.
    var revision: Int64 = 0
}

/// The value of the head key.
struct HeadValue: Equatable, Sendable {
    private static let format: UInt8 = 1
    private static let incomplete = UInt32.max

    var ballot: Ballot
    /// The state without the ports and records, which have keys of their own.
    var state: AssignmentState
    /// How many other keys belong to the state, so that a deleted or damaged one is noticed. Nil while they are being replaced.
    var keyCount: Int?

    init(_ state: AssignmentState, at ballot: Ballot) {
        self.ballot = ballot
        self.state = state
        self.keyCount = state.keyCount
        self.state.grants = [:]
        self.state.rested = [:]
        self.state.records = [:]
    }

    init(incomplete cluster: WireID?, at position: StatePosition) {
        var state = AssignmentState()
        state.cluster = cluster
        state.era = position.era
        self.init(state, at: position.ballot)
        self.keyCount = nil
    }

    init?(decoding value: ByteBuffer) {
        var value = value
        guard value.readInteger() == Self.format, let count = value.readInteger(as: UInt32.self),
            let ballot = try? Ballot(readingBounded: &value), let state = try? AssignmentState(reading: &value, hasRecords: true),
            state.cluster != nil
        else { return nil }
        self.init(state, at: ballot)
        self.keyCount = count == Self.incomplete ? nil : Int(count)
    }

    var change: KeyChange {
        var value = ByteBuffer(integer: Self.format)
        value.writeInteger(self.keyCount.map { UInt32(clamping: $0) } ?? Self.incomplete)
        self.ballot.write(into: &value)
        self.state.write(into: &value)
        return KeyChange(key: .head, value: value)
    }
}

extension AssignmentState {
    var keyCount: Int { self.grants.count + self.rested.count + (self.records?.count ?? 0) }

    /// What turns the ports and records of `old` into these.
    /// - Parameter limit: the most changes of each kind, so that a long upload does not encode all the rest at each step.
    func keyChanges(since old: AssignmentState, limit: Int) -> [KeyChange] {
        Self.changes(from: old.grants, to: self.grants, limit, EtcdKey.port) { $0.write(into: &$1) }
            + Self.changes(from: old.rested, to: self.rested, limit, EtcdKey.freed) { $0.write(into: &$1) }
            + (self.records ?? [:]).changes(since: old.records ?? [:], limit: limit).map {
                KeyChange(key: .record($0.key), value: $0.value.map(ByteBuffer.init(bytes:)))
            }
    }

    private static func changes<Key, Value: Equatable>(
        from old: [Key: Value], to new: [Key: Value], _ limit: Int, _ name: (Key) -> EtcdKey,
        encode: (Value, inout ByteBuffer) -> Void
    ) -> [KeyChange] {
        var changes: [KeyChange] = []
        for (key, value) in new where old[key] != value {
            var buffer = ByteBuffer()
            encode(value, &buffer)
            changes.append(KeyChange(key: name(key), value: buffer))
            if changes.count == limit { return changes }
        }
        return changes + old.keys.filter { new[$0] == nil }.prefix(limit - changes.count).map { KeyChange(key: name($0)) }
    }
}
