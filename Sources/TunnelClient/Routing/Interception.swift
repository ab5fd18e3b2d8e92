import AdminModel
import Daemon
import Intercept
import Logging
import NIOCore
import NIOPosix
import Observability
import Settings
import Synchronization
import TunnelTransport

/// Keeps the kernel's rules in line with an `InterceptPlan`: resolves its names, and restores rules that another program
/// flushed.
final class Interception: Sendable {
    let hasIPv6 = TransparentSocket.hasIPv6
    private let rules: KernelRules
    private let marker: InterceptMarker
    private let logger: Logger
    private let plan = Mutex(InterceptPlan())
    /// Why the rules are not installed; nil if they are.
    private let problem = Mutex<String?>(nil)
    private let lookupsDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let checksDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let log = OncePer(interval: .seconds(60))

    private static let checkInterval = Duration.milliseconds(1_500)
    /// For a name that resolves; one that does not is tried at every check.
    private static let lookupInterval = Duration.seconds(30)

    /// Throws if this machine lacks a prerequisite. Changes nothing.
    init(_ settings: ClientKubernetesSettings, marker: InterceptMarker, logger: Logger) throws(InterceptError) {
        self.marker = marker
        self.rules = try KernelRules(settings, hasIPv6: self.hasIPv6)
        self.logger = logger
    }

    /// - Parameter announced: nil leaves the apiserver's addresses as they are.
    func update(announced: [HostPort]?, links: [HostPort]) {
        let hasChanged = self.plan.withLock { plan in
            let before = plan
            (plan.announced, plan.links) = (announced ?? plan.announced, links)
            return plan != before
        }
        if hasChanged { self.lookupsDue.continuation.yield() }
    }

    /// Runs until cancelled, then removes the rules. A handoff never gets that far, so the rules survive it.
    func run(on eventLoop: any EventLoop) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.resolveNames(on: eventLoop) }
            tasks.addTask { await self.enforce() }
            while (try? await Task.sleep(for: Self.checkInterval)) != nil {
                self.lookupsDue.continuation.yield()
                self.checksDue.continuation.yield()
            }
        }
        do {
            try self.rules.remove()
            self.marker.clear()
        } catch {
            self.logger.error("cannot remove the interception rules", metadata: ["reason": "\(error)"])
        }
    }

    var rows: [RouteRow] {
        let (plan, problem) = (self.plan.withLock { $0 }, self.problem.withLock { $0 })
        return (plan.announced ?? []).map { address in
            switch plan.verdict(on: address) {
            case .skipped(let reason): RouteRow(destination: "\(address)", kind: .intercept, state: .refused, reason: reason)
            case .intercepted:
                RouteRow(
                    destination: "\(address)", kind: .intercept, via: "service \(ServiceSettings.apiserverName)",
                    state: problem == nil ? .ok : .offline, reason: problem)
            }
        }
    }

    /// Separate from `enforce`, so that a slow resolver does not delay restoring the rules.
    private func resolveNames(on eventLoop: any EventLoop) async {
        var validUntil: [String: ContinuousClock.Instant] = [:]
        for await _ in self.lookupsDue.stream {
            let (plan, now) = (self.plan.withLock { $0 }, ContinuousClock.now)
            validUntil = validUntil.filter { $0.value > now && plan.hasAddresses($0.key) }
            let lookups = plan.names.filter { validUntil[$0] == nil }.map { name in
                (name, NameResolver.ofTargets.resolve(host: name, port: 443, on: eventLoop))
            }
            for (name, lookup) in lookups {
                let addresses = ((try? await lookup.get()) ?? []).compactMap {
                    $0.ipAddress.flatMap { IPAddress($0) }
                }
                if Task.isCancelled { return }
                self.plan.withLock { $0.record(addresses, for: name) }
                if !addresses.isEmpty {
                    validUntil[name] = now + Self.lookupInterval
                } else if !plan.hasAddresses(name), self.log.admit(kind: "name", source: name) != nil {
                    self.logger.warning(
                        "cannot resolve a host name of the apiserver",
                        metadata: ["name": "\(name)", "mend": "add it to /etc/hosts with a controller's address"])
                }
            }
            self.checksDue.continuation.yield()
        }
    }

    private func enforce() async {
        var rules = self.rules
        var installed: [HostPort]?
        for await _ in self.checksDue.stream {
            // Until the list is known, leave the previous process's rules in place.
            guard let targets = self.plan.withLock({ $0.isComplete ? $0.targets : nil }) ?? installed else { continue }
            do {
                let wasRestored: Bool
                (rules, wasRestored) = try await NIOThreadPool.singleton.runIfActive { [rules] in
                    var rules = rules
                    let wasRestored = try rules.enforce(targets)
                    return (rules, wasRestored)
                }
                self.problem.withLock { $0 = nil }
                if wasRestored, self.log.admit(kind: "restored", source: "") != nil {
                    self.logger.warning("the interception rules were removed by another program and have been restored")
                }
                if targets != installed {
                    let list = targets.map(\.description).joined(separator: " ")
                    self.logger.notice("intercepting the apiserver's addresses", metadata: ["addresses": "\(list)"])
                }
                installed = targets
            } catch {
                self.problem.withLock { $0 = "\(error)" }
                guard !Task.isCancelled, self.log.admit(kind: "install", source: "") != nil else { continue }
                self.logger.error("cannot install the interception rules", metadata: ["reason": "\(error)"])
            }
        }
    }
}
