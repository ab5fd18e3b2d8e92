import Synchronization

/// All metrics of a process, and their text exposition.
///
/// Getting a handle takes a lock and may allocate: do it once and keep the handle. Using a handle does neither. Each metric
/// has a bounded number of series; the excess is counted in one overflow series whose label values are all `other`, so
/// untrusted names cannot exhaust memory.
package final class MetricsRegistry: Sendable {
    /// What a metric is, as the `TYPE` line says it.
    package enum Kind: String, Sendable {
        case counter, gauge, histogram
    }

    package typealias Labels = [(String, String)]

    /// The value behind one series.
    enum Cell {
        case counter(Counter)
        case gauge(Gauge)
        case histogram(Histogram)
        case reading(Double)
    }

    /// One metric with all its series; the key of a series is its rendered labels, which makes the order of the text
    /// deterministic.
    struct Family {
        var kind: Kind
        var help: String
        var bounds: [Double] = []
        var series: [String: Cell] = [:]
    }

    private struct State {
        var families: [String: Family] = [:]
        var collectors: [@Sendable () -> Void] = []
    }

    /// Buckets in seconds for durations from a fraction of a millisecond to ten seconds.
    package static let durationBuckets: [Double] = [
        0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
    ]

    /// The registry that a daemon exports.
    package static let process = MetricsRegistry()

    private let maximumSeries: Int
    private let maximumFamilies: Int
    private let state = Mutex(State())

    /// - Parameters:
    ///   - maximumSeries: per metric, not counting the overflow series.
    ///   - maximumFamilies: a metric beyond this gets a working handle that is never exported.
    package init(maximumSeries: Int = 200, maximumFamilies: Int = 500) {
        self.maximumSeries = maximumSeries
        self.maximumFamilies = maximumFamilies
    }

    /// The counter of this name and these labels; the same handle each time. A name that is taken by another kind gets a handle
    /// that is never shown.
    package func counter(_ name: String, help: String = "", labels: Labels = []) -> Counter {
        let cell = cell(name, .counter, help, [], labels) { _ in .counter(Counter()) }
        if case .counter(let counter) = cell { return counter }
        return Counter()
    }

    /// Returns a counter for each case, so that every series exists from the start and `rate()` has a zero to begin with.
    package func counters<Key: CaseIterable & Hashable>(
        _ name: String, help: String, label: String, value: (Key) -> String
    ) -> [Key: Counter] {
        var counters: [Key: Counter] = [:]
        for key in Key.allCases { counters[key] = self.counter(name, help: help, labels: [(label, value(key))]) }
        return counters
    }

    /// The gauge of this name and these labels; the same rules as ``counter(_:help:labels:)``.
    package func gauge(_ name: String, help: String = "", labels: Labels = []) -> Gauge {
        let cell = cell(name, .gauge, help, [], labels) { _ in .gauge(Gauge()) }
        if case .gauge(let gauge) = cell { return gauge }
        return Gauge()
    }

    /// The histogram of this name and these labels. The buckets of the first series hold for all of its metric.
    package func histogram(
        _ name: String, help: String = "", labels: Labels = [], buckets: [Double] = MetricsRegistry.durationBuckets
    ) -> Histogram {
        let cell = cell(name, .histogram, help, buckets, labels) { .histogram(Histogram(bounds: $0)) }
        if case .histogram(let histogram) = cell { return histogram }
        return Histogram(bounds: buckets)
    }

    /// Runs `body` before each exposition, for values that are cheaper to read than to keep up to date. It must not block.
    package func onScrape(_ body: @escaping @Sendable () -> Void) {
        state.withLock { $0.collectors.append(body) }
    }

    /// Replaces all series of a counter or gauge whose values are kept elsewhere. `maximumSeries` does not apply, so the caller
    /// must bound their number.
    package func replace(_ name: String, _ kind: Kind, help: String, with readings: [(labels: Labels, value: Double)]) {
        var family = Family(kind: kind, help: help)
        for (labels, value) in readings { family.series[MetricText.labels(labels)] = .reading(value) }
        let name: String = MetricText.metricName(name)
        state.withLock { [family] in $0.families[name] = family }
    }

    /// Removes one series, for a label value that will not come back.
    package func remove(_ name: String, labels: Labels) {
        let key = MetricText.labels(labels)
        let name = MetricText.metricName(name)
        state.withLock { $0.families[name]?.series[key] = nil }
    }

    /// All metrics as they are now, by name.
    func collect() -> [String: Family] {
        for collect in state.withLock({ $0.collectors }) { collect() }
        // The handles are shared, so the copy under the lock is small and rendering happens outside it.
        return state.withLock { $0.families }
    }

    private func cell(
        _ name: String, _ kind: Kind, _ help: String, _ bounds: [Double], _ labels: Labels, make: ([Double]) -> Cell
    ) -> Cell? {
        let name = MetricText.metricName(name)
        let key = MetricText.labels(labels)
        return state.withLock { state -> Cell? in
            if state.families[name] == nil {
                guard state.families.count < maximumFamilies else { return nil }
                state.families[name] = Family(kind: kind, help: help, bounds: bounds)
            }
            guard let family = state.families[name], family.kind == kind else { return nil }
            if let known = family.series[key] { return known }
            var chosen = key
            if family.series.count >= maximumSeries {
                chosen = MetricText.labels(labels.map { ($0.0, "other") })
                if let known = family.series[chosen] { return known }
            }
            let cell = make(family.bounds)
            state.families[name]?.series[chosen] = cell
            return cell
        }
    }
}
