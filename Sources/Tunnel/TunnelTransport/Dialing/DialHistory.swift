import Synchronization

/// Remembers how each server address was last reached, and reports when that changes.
package final class DialHistory: Sendable {
    package enum Event: Sendable {
        /// A direct dial succeeded after the proxy from the environment had failed.
        case bypassedProxy(reason: String)
        case loweredSegmentSize(Int)
    }

    private struct Address: Hashable {
        let host: String
        let port: Int
    }

    /// Far more than a client has servers; only names that keep moving get there.
    private static let capacity = 1_024

    private let records = Mutex<[Address: DialPlan.Record]>([:])
    let passwordBackoff = Mutex(PasswordBackoff())
    private let report: @Sendable (Event, _ address: String) -> Void

    package init(report: @escaping @Sendable (Event, _ address: String) -> Void = { _, _ in }) { self.report = report }

    /// The routes of the last link to each address.
    package var routes: [DialRoute] { self.records.withLock { $0.values.compactMap(\.working) } }

    /// Whether the last link to this address was made without a proxy.
    package func isDirect(host: String, port: Int) -> Bool { self.record(host: host, port: port).isDirect }

    /// Lets the next dial try a password that the proxy has refused. Returns whether there was one.
    package func forgetRefusedPassword() -> Bool {
        self.passwordBackoff.withLock { backoff in
            defer { backoff = PasswordBackoff() }
            return backoff.isActive
        }
    }

    func record(host: String, port: Int) -> DialPlan.Record {
        self.records.withLock { $0[Address(host: host, port: port)] } ?? DialPlan.Record()
    }

    /// Call when a dial has ended.
    func update(from plan: DialPlan, isLinked: Bool, to request: ConnectorRequest) {
        let old = self.records.withLock { records in
            if records.count >= Self.capacity { records = [:] }
            return records.updateValue(plan.record, forKey: Address(host: request.host, port: request.port))
        }
        guard isLinked, plan.route != old?.working else { return }
        if let failure = plan.proxyFailure { self.report(.bypassedProxy(reason: failure.detail), request.addressText) }
        if let size = plan.route.maxSegment { self.report(.loweredSegmentSize(size), request.addressText) }
    }
}
