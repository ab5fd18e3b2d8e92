import ClusterAPI
import ClusterCore
import TunnelWire

/// Checks each server's view of the registry against the history of what each owner has set.
struct RegistryCheck: Sendable {
    /// One change by an owner.
    private struct Change: Sendable {
        var stamp: UInt64
        var incarnation: Int
        var record: RegistryRecord?
    }

    private struct Owner: Sendable {
        var incarnation = 0
        /// The highest generation that it has had.
        var generation: UInt64 = 0
        /// It lost its disk or started from an old copy. Until it has learned its generation from its peers, entries of its
        /// earlier incarnations may reappear; they must still be gone in the end.
        var isDoubtful = false
        var history: [RegistryKey: [Change]] = [:]
        /// Its current entries.
        var entries: [RegistryKey: RegistryRecord] = [:]
    }

    /// One entry as one server sees it.
    private struct SeenEntry: Sendable {
        var record: RegistryRecord?
        /// The stamp of the change that produced it.
        var stamp: UInt64
        /// The owner was shown as gone, so that the entry may come back unchanged.
        var isHidden: Bool
    }

    private struct View: Sendable {
        var entries: [RegistryKey: SeenEntry] = [:]
        var isGone = false
        /// The owner's latest incarnation of which an entry was seen.
        var incarnation = 0
    }

    private let count: Int
    private var owners: [Owner]
    /// By observer, then owner.
    private var views: [View]
    private var stamp: UInt64 = 0

    init(count: Int) {
        self.count = count
        self.owners = Array(repeating: Owner(), count: count)
        self.views = Array(repeating: View(), count: count * count)
    }

    mutating func started(_ place: Int, incarnation: Int, generation: UInt64 = .max) {
        self.stamp += 1
        self.owners[place].isDoubtful = generation <= self.owners[place].generation
        self.owners[place].incarnation = incarnation
        self.owners[place].entries = [:]
        for owner in 0..<self.count { self.views[place * self.count + owner] = View() }
    }

    mutating func publishes(_ place: Int, generation: UInt64) {
        self.owners[place].generation = max(self.owners[place].generation, generation)
    }

    mutating func set(_ place: Int, _ key: RegistryKey, _ record: RegistryRecord?) {
        self.stamp += 1
        self.owners[place].history[key, default: []].append(
            Change(stamp: self.stamp, incarnation: self.owners[place].incarnation, record: record))
        self.owners[place].entries[key] = record
    }

    mutating func member(_ state: MemberView.State, _ subject: Int, seenBy place: Int) {
        self.views[place * self.count + subject].isGone = state == .dead || state == .left
    }

    mutating func changed(
        _ owner: Int, _ key: RegistryKey, _ record: RegistryRecord?, seenBy name: ServerName, _ place: Int
    ) -> String? {
        let index = place * self.count + owner
        let known = self.views[index].entries[key]
        guard let record else {
            guard known?.record != nil else { return nil }
            let isHidden = self.views[index].isGone
            self.views[index].entries[key]?.record = nil
            self.views[index].entries[key]?.isHidden = isHidden
            return nil
        }
        // Match the oldest possible change: the same record may have been set more than once.
        let history = self.owners[owner].history[key] ?? []
        let isDoubtful = self.owners[owner].isDoubtful
        let floor = isDoubtful ? 0 : known.map { $0.isHidden || $0.record != nil ? $0.stamp : $0.stamp + 1 } ?? 0
        let incarnation = isDoubtful ? 0 : self.views[index].incarnation
        guard let change = history.first(where: { $0.record == record && $0.stamp >= floor && $0.incarnation >= incarnation })
        else {
            let isOld = history.contains { $0.record == record }
            return isOld
                ? "\(name) has an obsolete entry of s\(owner) again: \(key.kind) \(key.name)"
                : "\(name) has an entry that s\(owner) never set: \(key.kind) \(key.name)"
        }
        self.views[index].entries[key] = SeenEntry(record: record, stamp: change.stamp, isHidden: false)
        self.views[index].incarnation = max(self.views[index].incarnation, change.incarnation)
        return nil
    }

    /// The difference between a server's view of an owner and the owner's entries.
    func difference(_ owner: Int, seenBy place: Int) -> String? {
        let seen = self.views[place * self.count + owner].entries.compactMapValues(\.record)
        let real = self.owners[owner].entries
        guard seen != real else { return nil }
        for key in Set(seen.keys).union(real.keys).sorted() where seen[key] != real[key] {
            let what = seen[key] == nil ? "lacks" : (real[key] == nil ? "still has" : "has another record of")
            return "s\(place) \(what) \(key.kind) \(key.name) of s\(owner)"
        }
        return nil
    }
}
