import Addresses
import AdminModel
import Daemon
import Intercept
import Logging
import NIOCore
import Netlink
import NodeNetwork
import Observability
import Settings
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Keeps the `InterceptPlan` of the apiserver's addresses, resolves its names, and hands it to TPROXY or the node network.
final class Interception: Sendable {
    private let logger: Logger
    private let plan = Mutex(InterceptPlan())
    /// Nil while TPROXY is not in use.
    private let enforcer = Mutex<RuleEnforcer?>(nil)
    private let lookupsDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let diversionDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let log = OncePer(interval: .seconds(60))

    /// For a name that resolves; one that does not is tried at every check.
    private static let lookupInterval = Duration.seconds(30)

    init(logger: Logger) { self.logger = logger }

    /// - Parameters:
    ///   - cluster: nil leaves the apiserver's addresses as they are.
    ///   - carriage: nil without `node_network`.
    func update(_ cluster: ClusterAddresses?, by carriage: InterceptPlan.Carriage?, links: [HostPort]) {
        let hasChanged = self.plan.withLock { plan in
            let before = plan
            plan.links = links
            plan.carriage = carriage ?? .diverted
            if let cluster {
                plan.announced = cluster.apiserver
                plan.endpoints = cluster.endpoints
                plan.pinned = carriage == nil ? [] : Set(cluster.pinned).intersection(cluster.apiserver)
                if plan.carriage == .diverted { self.diversionDue.continuation.yield() }
            }
            return plan != before
        }
        if hasChanged { self.lookupsDue.continuation.yield() }
    }

    var isRedirected: Bool { self.plan.withLock { $0.carriage.isRedirected } }

    /// Returns when the node network has turned out not to carry the connections, or when it is cancelled.
    func waitUntilDiverted() async {
        for await _ in self.diversionDue.stream where !self.isRedirected { return }
    }

    func divert(by enforcer: RuleEnforcer) {
        self.enforcer.withLock { $0 = enforcer }
        self.lookupsDue.continuation.yield()
    }

    /// Returns when the node network has taken over and the last diverted connection has ended, or when it is cancelled.
    func retire(_ enforcer: RuleEnforcer) async {
        // Twice in a row, because a connection may be under way while the node network takes over.
        var idleChecks: Int = 0
        while idleChecks < 2, await Task.pause(for: RoutingChanges.checkInterval) {
            let isIdle: Bool = self.isRedirected ? await !enforcer.hasApiserverConnections() : false
            idleChecks = isIdle ? idleChecks + 1 : 0
        }
        self.enforcer.withLock { $0 = nil }
    }

    /// Runs until cancelled.
    /// - Parameter onPlan: gets each complete plan, and again every few seconds.
    func run(on eventLoop: any EventLoop, onPlan: @escaping @Sendable (InterceptPlan) -> Void) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.resolveNames(on: eventLoop, onPlan: onPlan) }
            while await Task.pause(for: RoutingChanges.checkInterval) { self.lookupsDue.continuation.yield() }
        }
    }

    func apiservers(on device: NodeDevice?) -> [ApiserverStatus] {
        let plan = self.plan.withLock { $0 }
        return plan.listed.map { address in
            let addresses: [HostPort]
            switch plan.verdict(on: address) {
            case .skipped(let reason): return ApiserverStatus(addr: "\(address)", way: .skipped, problem: reason)
            case .pinned: addresses = [address]
            case .intercepted(let resolved): addresses = resolved
            }
            guard let device, plan.carriage.isRedirected else {
                guard plan.verdict(on: address) != .pinned else { return ApiserverStatus(addr: "\(address)", way: .tunnel) }
                let enforcer: RuleEnforcer? = self.enforcer.withLock { $0 }
                let problem: String? = enforcer.map { $0.problem(with: InterceptRules.apiserverTable) } ?? Self.noRules
                return ApiserverStatus(addr: "\(address)", way: .intercepted, problem: problem)
            }
            return Self.status(of: address, at: addresses, isPinned: plan.verdict(on: address) == .pinned, on: device)
        }
    }

    private static let noRules: String = "its rules are not installed yet"

    private static func status(
        of address: HostPort, at resolved: [HostPort], isPinned: Bool, on device: NodeDevice
    ) -> ApiserverStatus {
        guard let target = resolved.lazy.compactMap({ device.apiserversInEffect.targets[$0] }).first else {
            // A name that stands for pinned addresses has no entry of its own.
            guard !isPinned || address.address != nil else { return ApiserverStatus(addr: "\(address)", way: .tunnel) }
            return ApiserverStatus(addr: "\(address)", way: .redirected, problem: device.failure ?? Self.noRules)
        }
        if isPinned, target == address { return ApiserverStatus(addr: "\(address)", way: .tunnel) }
        let isRelayed: Bool = target.address.flatMap { PacketAddress($0).node } == device.assignment?.mirror
        return ApiserverStatus(
            addr: "\(address)", way: isRelayed ? .intercepted : .redirected, target: isRelayed ? nil : "\(target)")
    }

    private func resolveNames(on eventLoop: any EventLoop, onPlan: (InterceptPlan) -> Void) async {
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
            self.publish(onPlan)
        }
    }

    private func publish(_ onPlan: (InterceptPlan) -> Void) {
        let plan: InterceptPlan = self.plan.withLock { $0 }
        guard plan.isComplete else { return }
        onPlan(plan)
        // Without addresses, the rules only keep the connections that were intercepted before the node network took over.
        let targets: [HostPort] = plan.carriage.isRedirected ? [] : plan.targets
        guard let enforcer = self.enforcer.withLock({ $0 }), enforcer.set(enforcer.builder.apiserver(at: targets)),
            !targets.isEmpty
        else { return }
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
            case .intercepted, .redirected: (.service(ServiceSettings.apiserverName), self.problem == nil ? .ok : .offline)
            }
        return RouteRow(destination: self.addr, kind: .intercept, via: via, state: state, reason: self.problem)
    }
}
