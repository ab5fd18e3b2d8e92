import ClusterAPI
import TunnelWire

/// The intervals and limits of a `Registry`. Sizes are in bytes.
package struct RegistryConfiguration: Sendable {
    /// How often digests are exchanged with one peer.
    package var exchangeInterval: Duration = .seconds(1)
    /// What one message may hold, its parts' headers included. One entry is always sent, whatever its size.
    package var deltaLimit = 56 << 10
    /// The maximum number of messages in answer to one digest. A peer that needs more asks again.
    package var deltasPerDigest = 8
    /// How long an owner keeps its tombstones.
    package var tombstoneAge: Duration = .seconds(60)
    /// How long the entries of an owner that is gone are kept.
    package var forgetAfter: Duration = .seconds(24 * 3_600)
    /// The maximum number of entries, including tombstones.
    package var entries = 1_000_000
    /// The maximum number of owners, including this server and the forgotten ones.
    package var owners = RegistryLimits.owners

    package init() {}
}

/// The outputs of a `Registry`, to be performed in order.
package enum RegistryAction: Equatable, Sendable {
    case send(RegistryMessage, to: ServerName)
    /// Another server's entry has changed; nil if it or its owner is gone.
    case changed(owner: ServerName, RegistryKey, RegistryRecord?)
}

/// How far the entries of one owner are known.
package struct RegistryVersion: Equatable, Sendable {
    package var generation: UInt64
    package var version: UInt64

    package init(generation: UInt64, version: UInt64) {
        self.generation = generation
        self.version = version
    }
}
