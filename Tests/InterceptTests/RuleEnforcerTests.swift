import Logging
import Settings
import Synchronization
import TestKit
import Testing

@testable import Intercept
@testable import Netlink

@Suite struct RuleEnforcerTests {
    private final class Kernel: RuleInstaller {
        let tables = Mutex<[String: Ruleset]>([:])
        let failure = Mutex<KernelError?>(nil)

        func enforce(_ ruleset: Ruleset) throws(KernelError) -> Bool {
            if let error = failure.withLock({ $0 }) { throw error }
            return tables.withLock { $0.updateValue(ruleset, forKey: ruleset.table) == nil }
        }

        func remove() throws(KernelError) {
            if let error = failure.withLock({ $0 }) { throw error }
            tables.withLock { $0 = [:] }
        }

        func has(_ ruleset: Ruleset) -> Bool { tables.withLock { $0[ruleset.table] == ruleset } }
    }

    private let kernel = Kernel()
    private let first = Ruleset(table: "a", chains: [.init("one", [])])
    private let second = Ruleset(table: "a", chains: [.init("two", [])])

    /// Runs an enforcer during `body`. Returns whether the marker file outlasts it.
    @discardableResult
    private func running(_ body: (RuleEnforcer) async throws -> Void) async throws -> Bool {
        try await TemporaryFolder.with { folder in
            let (marker, settings) = (InterceptMarker(directory: folder.path), InterceptSettings(includesApiserver: true))
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            marker.replace(with: settings, logger: logger)
            let enforcer = RuleEnforcer(settings, rules: kernel, marker: marker, logger: logger)
            let task = Task { await enforcer.run() }
            defer { task.cancel() }
            try await body(enforcer)
            task.cancel()
            await task.value
            return marker.exists
        }
    }

    /// Counts attempts, not time: the property tests of the same run can keep a task waiting for any number of minutes.
    private func poll(until what: String, _ condition: () -> Bool) async throws {
        for _ in 0..<3_000 where !condition() { try await Task.sleep(for: .milliseconds(20)) }
        try #require(condition(), "\(what)")
    }

    @Test func theLatestRulesAreInstalledAndRemovedAtTheEnd() async throws {
        let isMarked = try await running { enforcer in
            #expect(enforcer.set(first))
            #expect(!enforcer.set(first))
            #expect(enforcer.set(second))
            try await poll(until: "the rules are installed") { kernel.has(second) }
        }
        #expect(!kernel.has(second))
        #expect(!isMarked)
    }

    @Test func flushedRulesComeBack() async throws {
        try await running { enforcer in
            enforcer.set(first)
            try await poll(until: "the rules are installed") { kernel.has(first) }
            try kernel.remove()
            try await poll(until: "the rules are restored") { kernel.has(first) }
        }
    }

    @Test func aFailureIsShownUntilARetrySucceeds() async throws {
        try await running { enforcer in
            kernel.failure.withLock { $0 = KernelError("no module") }
            enforcer.set(first)
            try await poll(until: "the failure shows") { enforcer.problem(with: "a") == "no module" }
            kernel.failure.withLock { $0 = nil }
            try await poll(until: "the failure is gone") { enforcer.problem(with: "a") == nil }
            #expect(kernel.has(first))
        }
    }

    @Test func theMarkerStaysIfTheRulesCannotBeRemoved() async throws {
        #expect(try await running { _ in kernel.failure.withLock { $0 = KernelError("busy") } })
    }
}
