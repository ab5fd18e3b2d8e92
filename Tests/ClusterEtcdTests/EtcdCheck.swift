import ClusterCore
import FoundationEssentials
import NIOCore

@testable import ClusterEtcd

/// Reads any bytes as an answer of etcd's JSON gateway, and as the value of each kind of key.
package enum EtcdCheck {
    /// The body of the fuzz target.
    package static func run(_ input: [UInt8]) -> String? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        _ = try? decoder.decode(Gateway.Streamed<Gateway.Lease>.self, from: Data(input))
        let listed = (try? decoder.decode(Gateway.Keys.self, from: Data(input)))?.kvs ?? []
        let watched = (try? decoder.decode(Gateway.Streamed<Gateway.Events>.self, from: Data(input)))?.result?.events ?? []
        var changes = [EtcdKey.head, .leader, .port(1), .freed(1), .record("a")].map {
            KeyChange(key: $0, value: ByteBuffer(bytes: input))
        }
        for pair in listed + watched.map(\.kv) {
            let name = String(decoding: pair.key, as: UTF8.self)
            guard let key = EtcdKey(name: name) else { continue }
            guard key.name == name else { return "a key has two names" }
            changes.append(
                KeyChange(key: key, value: pair.value.map(ByteBuffer.init(bytes:)), revision: pair.modRevision?.value ?? 0))
        }
        // Whatever a server takes from etcd, it must be able to store and to load again.
        var state = EtcdMirror(changes, revision: 1).contents.state
        state.records = state.records ?? [:]
        let stored = StoredState(state: state)
        return (try? StoredState(decoding: stored.encoded(), hasRecords: true)) == stored
            ? nil : "the state cannot be loaded again"
    }
}
