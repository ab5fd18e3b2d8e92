import Addresses
import NIOCore

/// An entry of a ``WorkerList``.
package protocol WorkerEntry: Sendable, Equatable {
    var address: NodeAddress { get }
}

/// A payload with one entry for each worker, in the order of their addresses.
package protocol WorkerList: WirePayload, Equatable {
    associatedtype Entry: WorkerEntry

    /// The frame that carries its ``ListChanges``.
    static var changesType: FrameType { get }
    var entries: [Entry] { get }
    /// Keeps all other fields.
    func replacingEntries(with entries: [Entry]) -> Self
}

/// PATH_CHANGES and INTRODUCTION_CHANGES: how a list differs from the one before it.
///
/// Each pair that begins or ends changes one entry. With whole lists, a worker's traffic would grow with the square of its pairs.
package struct ListChanges<List: WorkerList>: WirePayload, Equatable {
    package static var frameType: FrameType { List.changesType }

    private let removed: [NodeAddress]
    /// The new list, with only those entries that are new or different.
    private let changed: List

    package init(from old: List, to new: List) {
        var before: [NodeAddress: List.Entry] = Self.byAddress(old.entries)
        self.changed = new.replacingEntries(with: new.entries.filter { before.removeValue(forKey: $0.address) != $0 })
        self.removed = before.keys.sorted()
    }

    package func applied(to old: List) -> List {
        var entries: [NodeAddress: List.Entry] = Self.byAddress(old.entries + self.changed.entries)
        for address in self.removed { entries[address] = nil }
        return self.changed.replacingEntries(with: entries.values.sorted { $0.address < $1.address })
    }

    private static func byAddress(_ entries: [List.Entry]) -> [NodeAddress: List.Entry] {
        Dictionary(entries.lazy.map { ($0.address, $0) }) { _, later in later }
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt16(self.removed.count))
        for address in self.removed { buffer.writeWire(address) }
        self.changed.write(into: &buffer)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        var removed: [NodeAddress] = []
        for _ in 0..<(try buffer.readWireCount("removed workers")) { removed.append(try buffer.readNodeAddress("node address")) }
        self.removed = removed
        self.changed = try List(reading: &buffer)
    }
}

extension PathReport.Path: WorkerEntry {}

extension PathReport: WorkerList {
    package static let changesType: FrameType = .pathChanges

    package var entries: [Path] { self.paths }

    package func replacingEntries(with entries: [Path]) -> PathReport {
        PathReport(locator: self.locator, paths: entries, lookup: self.lookup)
    }
}

extension Introduction: WorkerEntry {}

extension Introductions: WorkerList {
    package static let changesType: FrameType = .introductionChanges

    package var entries: [Introduction] { self.workers }

    package func replacingEntries(with entries: [Introduction]) -> Introductions {
        var list = Introductions(isEnabled: self.isEnabled, workers: entries)
        list.networks = self.networks
        list.observedPort = self.observedPort
        list.resolution = self.resolution
        return list
    }
}
