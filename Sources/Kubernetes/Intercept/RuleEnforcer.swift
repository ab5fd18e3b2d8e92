import Addresses
import Logging
import NIOPosix
import Netlink
import Observability
import Settings
import Synchronization

/// Keeps a daemon's interception rules in the kernel, and restores those that another program flushed.
package final class RuleEnforcer: Sendable {
    package let settings: InterceptSettings
    package let hasIPv6 = TransparentSocket.hasIPv6
    private let rules: any RuleInstaller
    private let marker: InterceptMarker
    private let logger: Logger
    /// By table. Until a table's contents are known, the previous process's stay in place.
    private let wanted = Mutex<[String: Ruleset]>([:])
    private let problems = Mutex<[String: String]>([:])
    private let checksDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let log = OncePer(interval: .seconds(60))

    /// Throws if this machine lacks a prerequisite. Installs nothing.
    package convenience init(_ settings: InterceptSettings, marker: InterceptMarker, logger: Logger) throws(KernelError) {
        self.init(settings, rules: try KernelRules(settings, hasIPv6: TransparentSocket.hasIPv6), marker: marker, logger: logger)
    }

    init(_ settings: InterceptSettings, rules: any RuleInstaller, marker: InterceptMarker, logger: Logger) {
        self.settings = settings
        self.rules = rules
        self.marker = marker
        self.logger = logger
    }

    package var builder: InterceptRules { InterceptRules(self.settings, hasIPv6: self.hasIPv6) }

    /// Returns whether the table has changed.
    @discardableResult
    package func set(_ ruleset: Ruleset) -> Bool {
        let hasChanged = self.wanted.withLock { $0.updateValue(ruleset, forKey: ruleset.table) != ruleset }
        if hasChanged { self.checksDue.continuation.yield() }
        return hasChanged
    }

    /// Why a table is not installed; nil if it is.
    package func problem(with table: String) -> String? { self.problems.withLock { $0[table] } }

    /// Whether a connection that was diverted from an address of the apiserver is still open, or that cannot be found out.
    package func hasApiserverConnections() async -> Bool {
        let routing = PolicyRouting(self.settings, hasIPv6: self.hasIPv6)
        let found: Bool? = try? await NIOThreadPool.singleton.runIfActive {
            let diverted: Set<CIDR> = try routing.destinations(of: .apiserver)
            return try SocketEntry.all(.tcp, in: SocketEntry.State.open).contains { diverted.contains(CIDR($0.local.address)) }
        }
        return found ?? true
    }

    /// Runs until cancelled, then removes the rules. A handoff never gets that far, so the rules survive it.
    package func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask {
                var rules = self.rules
                for await _ in self.checksDue.stream {
                    for ruleset in self.wanted.withLock({ $0 }).values { await self.enforce(ruleset, by: &rules) }
                }
            }
            await RoutingChanges.watch(alsoEvery: RoutingChanges.checkInterval) { self.checksDue.continuation.yield() }
        }
        do {
            try self.rules.remove()
            self.marker.clear()
        } catch {
            self.logger.error("cannot remove the interception rules", metadata: ["reason": "\(error)"])
        }
    }

    private func enforce(_ ruleset: Ruleset, by rules: inout any RuleInstaller) async {
        do {
            let wasRestored: Bool
            (rules, wasRestored) = try await NIOThreadPool.singleton.runIfActive { [rules] in
                var rules = rules
                let wasRestored = try rules.enforce(ruleset)
                return (rules, wasRestored)
            }
            self.problems.withLock { $0[ruleset.table] = nil }
            if wasRestored, self.log.admit(kind: "restored", source: "") != nil {
                self.logger.warning("the interception rules were removed by another program and have been restored")
            }
        } catch {
            self.problems.withLock { $0[ruleset.table] = "\(error)" }
            guard !Task.isCancelled, self.log.admit(kind: "install", source: "") != nil else { return }
            self.logger.error("cannot install the interception rules", metadata: ["reason": "\(error)"])
        }
    }
}
