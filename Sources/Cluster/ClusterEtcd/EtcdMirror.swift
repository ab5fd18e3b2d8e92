import ClusterAPI
import ClusterCore
import NIOCore
import TunnelWire

/// The keys under the prefix as of one revision, decoded.
struct EtcdMirror: Sendable {
    private(set) var revision: Int64
    /// When the head key and the leader key were last written; 0 for one that does not exist.
    private(set) var revisions = KeyRevisions()
    /// The lease of the leader key.
    private(set) var leaderLease: Int64?
    private var leader: ServerName?
    private var head: HeadValue?
    /// Only the ports and records of the state.
    private(set) var entries = AssignmentState()

    init(_ keys: [KeyChange], revision: Int64) {
        self.revision = revision
        self.entries.records = [:]
        self.apply(keys)
    }

    /// The head key exists, but was written by another program or a later version.
    var isUnreadable: Bool { self.head == nil && self.revisions.head != 0 }

    var contents: EtcdView.Contents {
        var contents = EtcdView.Contents()
        contents.leader = self.leader
        guard let head = self.head, let cluster = head.state.cluster else { return contents }
        let position = StatePosition(era: head.state.era, ballot: head.ballot)
        contents.head = EtcdHead(cluster: cluster, position: position, isComplete: head.keyCount == self.entries.keyCount)
        contents.state = head.state
        contents.state.grants = self.entries.grants
        contents.state.rested = self.entries.rested
        contents.state.records = self.entries.records
        return contents
    }

    /// A value that cannot be decoded counts as deleted.
    mutating func apply(_ changes: [KeyChange]) {
        for change in changes {
            self.revision = max(self.revision, change.revision)
            self.revisions.apply(change)
            var value = change.value ?? ByteBuffer()
            switch change.key {
            case .head: self.head = HeadValue(decoding: value)
            case .leader:
                self.leader = change.value.map { WireText.clean($0.readableBytesView) }
                self.leaderLease = change.value.map { _ in change.lease }
            case .port(let port): self.entries.grants[port] = try? PortGrant(reading: &value)
            case .freed(let port): self.entries.rested[port] = try? Ballot(reading: &value)
            case .record(let key):
                let isValid = change.value != nil && value.readableBytes <= RecordLimits.value
                self.entries.records?[key] = isValid ? Array(value.readableBytesView) : nil
            }
        }
    }
}

/// The revisions at which the two keys that guard every transaction were last written; 0 for a key that does not exist.
struct KeyRevisions: Equatable, Sendable {
    var head: Int64 = 0
    var leader: Int64 = 0

    mutating func apply(_ change: KeyChange) {
        let revision = change.value == nil ? 0 : change.revision
        if change.key == .head { self.head = revision }
        if change.key == .leader { self.leader = revision }
    }
}
