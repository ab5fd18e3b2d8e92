/// What elects the leader and commits the assignments and records. Gossip is the same with both.
package enum EngineKind: String, Sendable, CaseIterable {
    /// Raft among the servers.
    case embedded
    case etcd
}
