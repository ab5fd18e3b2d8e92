import Addresses
import AdminModel
import Daemon
import Intercept
import Logging
import NIOCore
import Netlink
import Observability
import Settings
import Support
import Synchronization
import TunnelTransport

/// Keeps the rules for the apiserver's addresses in line with an `InterceptPlan`, and resolves its names.
final class Interception: Sendable {
    enum Means {
        case rules(RuleEnforcer)
        /// The kernel lacks these, so the addresses are only listed.
        case lacking([KernelFeature])
    }

    private let means: Means
    private let logger: Logger
    private let plan = Mutex(InterceptPlan())
    private let lookupsDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let log = OncePer(interval: .seconds(60))

    /// For a name that resolves; one that does not is tried at every check.
    private static let lookupInterval = Duration.seconds(30)

    init(_ means: Means, logger: Logger) {
        self.means = means
        self.logger = logger
    }

    var missingFeatures: [KernelFeature]? { if case .lacking(let features) = self.means { features } else { nil } }
    private var enforcer: RuleEnforcer? { if case .rules(let enforcer) = self.means { enforcer } else { nil } }

    /// - Parameter announced: nil leaves the apiserver's addresses as they are.
    func update(announced: [HostPort]?, pinned: Set<HostPort>, sources: [IPAddress]?, links: [HostPort]) {
        let hasChanged = self.plan.withLock { plan in
            let before = plan
            plan.announced = announced ?? plan.announced
            plan.links = links
            plan.pinned = pinned
            plan.sources = sources
            return plan != before
        }
        if hasChanged { self.lookupsDue.continuation.yield() }
    }

    /// Runs until cancelled.
    func run(on eventLoop: any EventLoop) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.resolveNames(on: eventLoop) }
            while await Task.pause(for: RoutingChanges.checkInterval) { self.lookupsDue.continuation.yield() }
        }
    }

    var apiservers: [ApiserverStatus] {
        let plan = self.plan.withLock { $0 }
        let problem = self.enforcer?.problem(with: InterceptRules.apiserverTable)
        let lack: InterceptPlan.Verdict? = self.missingFeatures.map { .skipped("the kernel lacks \($0.list)") }
        return (plan.announced ?? []).map { address in
            switch plan.pinned.contains(address) ? .pinned : lack ?? plan.verdict(on: address) {
            case .skipped(let reason): ApiserverStatus(addr: "\(address)", way: .skipped, problem: reason)
            case .pinned: ApiserverStatus(addr: "\(address)", way: .tunnel)
            case .intercepted: ApiserverStatus(addr: "\(address)", way: .intercepted, problem: problem)
            }
        }
    }

    private func resolveNames(on eventLoop: any EventLoop) async {
        var validUntil: [String: ContinuousClock.Instant] = [:]
        for await _ in self.lookupsDue.stream {
            let plan = self.plan.withLock { $0 }
            let now = ContinuousClock.now
            validUntil = validUntil.filter { $0.value > now && plan.hasAddresses($0.key) }
            let lookups = plan.names.filter { validUntil[$0] == nil }.map { name in
                (name, NameResolver.ofTargets.resolve(host: name, port: 443, on: eventLoop))
            }
            for (name, lookup) in lookups {
                // The lookup is repeated periodically.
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
            self.publish()
        }
    }

    private func publish() {
        let plan: InterceptPlan = self.plan.withLock { $0 }
        guard plan.isComplete, let enforcer, enforcer.set(enforcer.builder.apiserver(at: plan.targets, from: plan.sources)) else {
            return
        }
        let list = plan.targets.map(\.description).joined(separator: " ")
        self.logger.notice("intercepting the apiserver's addresses", metadata: ["addresses": "\(list)"])
    }
}

extension ApiserverStatus {
    var row: RouteRow {
        let (via, state): (RouteRow.Via?, RouteRow.State) =
            switch self.way {
            case .skipped: (nil, .refused)
            case .tunnel: (.tunnel, .ok)
            case .intercepted: (.service(ServiceSettings.apiserverName), self.problem == nil ? .ok : .offline)
            }
        return RouteRow(destination: self.addr, kind: .intercept, via: via, state: state, reason: self.problem)
    }
}
