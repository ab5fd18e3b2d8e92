/// Changed records by key; nil for a deleted one.
package typealias RecordChanges = [String: [UInt8]?]

/// Replicated records by key. The engine stores them all, and itself reads only `History`, `Timeline` and
/// `FormerController`.
///
/// The cluster keeps several versions at once: proposed, committed and on disk. The records are therefore split into shards that
/// versions share until they differ, so that changing one record and comparing two versions do not visit all records.
package struct Records: Equatable, Sendable {
    private struct Shard: Hashable {
        /// What precedes the key's first slash.
        var directory: String
        var index: UInt8

        init(of key: String) {
            self.directory = String(decoding: key.utf8.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
            // Seeded anew by each process, so that nobody can choose names that fall into one shard.
            self.index = UInt8(truncatingIfNeeded: key.hashValue)
        }
    }

    /// None is empty.
    private var shards: [Shard: [String: [UInt8]]] = [:]
    package private(set) var count = 0
    /// Bytes of all keys and values.
    package private(set) var byteCount = 0

    package init() {}

    package var isEmpty: Bool { self.shards.isEmpty }

    package subscript(key: String) -> [UInt8]? {
        get { self.shards[Shard(of: key)]?[key] }
        set {
            let shard = Shard(of: key)
            let old = self.shards[shard]?[key]
            guard old != newValue else { return }
            self.shards[shard, default: [:]][key] = newValue
            if self.shards[shard]?.isEmpty == true { self.shards[shard] = nil }
            self.count += (newValue == nil ? 0 : 1) - (old == nil ? 0 : 1)
            self.byteCount += (newValue.map { key.utf8.count + $0.count } ?? 0) - (old.map { key.utf8.count + $0.count } ?? 0)
        }
    }

    /// The order is arbitrary.
    package var keys: [String] { self.shards.values.flatMap(\.keys) }

    /// The keys that begin with `directory` and a slash, in no particular order.
    package func keys(in directory: String) -> [String] {
        self.shards.filter { $0.key.directory == directory }.flatMap(\.value.keys).filter { $0 != directory }
    }

    /// The values of that directory, in no particular order.
    package func values(in directory: String) -> some Sequence<[UInt8]> {
        self.shards.filter { $0.key.directory == directory }.values.lazy.flatMap(\.values)
    }

    /// Up to `count` values of the key's directory. Different keys give different ones.
    package func sample(_ count: Int, near key: String) -> [[UInt8]] {
        var shard = Shard(of: key)
        var found: [[UInt8]] = []
        for _ in 0...UInt8.max where found.count < count {
            found += self.shards[shard, default: [:]].values.prefix(count - found.count)
            shard.index &+= 1
        }
        return found
    }

    package mutating func apply(_ changes: RecordChanges) {
        for (key, value) in changes { self[key] = value }
    }

    /// What turns `old` into these.
    /// - Parameter limit: stop at this many changes.
    package func changes(since old: Records, limit: Int = .max) -> RecordChanges {
        var changes = RecordChanges()
        for (shard, new) in self.shards {
            let old = old.shards[shard] ?? [:]
            // Dictionaries that share their storage are compared in constant time.
            guard old != new else { continue }
            for (key, value) in new where old[key] != value && changes.count < limit { changes[key] = value }
            for key in old.keys where new[key] == nil && changes.count < limit { changes.updateValue(nil, forKey: key) }
            if changes.count == limit { return changes }
        }
        for (shard, old) in old.shards where self.shards[shard] == nil {
            for key in old.keys where changes.count < limit { changes.updateValue(nil, forKey: key) }
        }
        return changes
    }
}

extension Records: ExpressibleByDictionaryLiteral {
    package init(dictionaryLiteral elements: (String, [UInt8])...) {
        for (key, value) in elements { self[key] = value }
    }
}
