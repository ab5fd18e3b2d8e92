import Synchronization
import TunnelSession

/// The limit on memory that all sessions of the process may hold for data in flight.
///
/// From 80 % new streams are refused. From 100 % only streams that buffer little make progress (see `MemoryPressure`); data for
/// credit already granted may still arrive.
package final class MemoryBudget: Sendable {
    private let bound: Atomic<Int>
    private let used = Atomic<Int>(0)

    package init(limit: Int) { self.bound = Atomic(limit) }

    /// The unit is bytes. A reload may change it.
    package var limit: Int { self.bound.load(ordering: .relaxed) }
    package func setLimit(_ limit: Int) { self.bound.store(limit, ordering: .relaxed) }

    /// Bytes held now.
    package var held: Int { self.used.load(ordering: .relaxed) }

    /// Adds `change`, which may be negative, to the bytes held.
    package func adjust(by change: Int) {
        if change != 0 { self.used.wrappingAdd(change, ordering: .relaxed) }
    }

    /// See ``Session/longPathMemory``. A session that uses both shares holds an eighth of the budget, which a server tolerates.
    /// The cap keeps credit below the protocol's limit.
    var longPathMemory: Int {
        let limit = self.limit
        return self.held < limit / 2 ? min(limit / 16, 1 << 30) : 0
    }

    package var pressure: MemoryPressure { Self.pressure(held: self.held, limit: self.limit) }

    package static func pressure(held: Int, limit: Int) -> MemoryPressure {
        if held >= limit { return .exhausted }
        return held >= limit / 5 * 4 ? .busy : .none
    }
}
