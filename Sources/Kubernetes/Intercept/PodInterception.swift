import Addresses
import AdminModel
import Instruments
import Logging
import Netlink
import Support
import Synchronization
import TunnelTransport
import TunnelWire

/// Keeps the `PodPlan` of this machine's Node, and the kernel's rules, in line with the pod routes. On servers and clients.
package final class PodInterception: Sendable {
    private typealias Input = (tables: [[String: PodRoute]], links: [HostPort])

    /// Notified when there is a new plan.
    package let planChanges = ChangeSignal()
    private let node: String
    private let logger: Logger
    private let current = Mutex<(plan: PodPlan, count: Int)?>(nil)
    /// Taken by the next check.
    private let newInput = Mutex<Input?>(nil)
    private let checksDue = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let enforcer = Mutex<RuleEnforcer?>(nil)
    private let connections = Mutex<[TransportProtocol: MetricsRegistry.Counter]>([:])

    package init(node: String, logger: Logger) {
        self.node = node
        self.logger = logger
    }

    /// Nil until the routes are known.
    package var plan: PodPlan? { self.current.withLock { $0?.plan } }

    /// See `PodPlan.init`. Cheap: the plan of a large cluster is not made on the caller's event loop.
    package func update(tables: [[String: PodRoute]], links: [HostPort] = []) {
        self.newInput.withLock { $0 = (tables, links) }
        self.checksDue.continuation.yield()
    }

    /// Runs until cancelled.
    package func run(_ enforcer: RuleEnforcer) async {
        self.enforcer.withLock { $0 = enforcer }
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.follow(enforcer) }
            repeat { self.checksDue.continuation.yield() } while await Task.pause(for: RoutingChanges.checkInterval)
        }
    }

    private func follow(_ enforcer: RuleEnforcer) async {
        var watch = NetworksWatch()
        var input = Input?.none
        for await _ in self.checksDue.stream {
            let isNewHost = watch.refresh()
            let newInput = self.newInput.withLock { $0.take() }
            input = newInput ?? input
            guard isNewHost || newInput != nil else { continue }
            guard let (tables, links) = input else {
                self.dropHarmfulRules(enforcer, networks: watch.networks)
                continue
            }
            let plan = PodPlan(node: self.node, tables: tables, links: links, networks: watch.networks)
            let ranges = plan.ranges
            let kubelets = plan.kubelets
            self.current.withLock { $0 = (plan, ranges.count + kubelets.count) }
            self.planChanges.notify()
            if enforcer.set(enforcer.builder.pods(in: ranges, kubelets: kubelets)) {
                self.logger.info(
                    "intercepting the pod network", metadata: ["pod_cidrs": "\(ranges.count)", "kubelets": "\(kubelets.count)"])
            }
            // The work grows with the cluster, so a large one handles its changes in batches.
            await Task.pause(for: .microseconds(100 * plan.map.ranges.count))
        }
    }

    /// The previous process's rules stay until the servers send the pod routes. If the machine has since moved into one of their
    /// ranges, say to a LAN at 10.42.1.0/24, those rules would keep it from reaching a server, so they are removed.
    private func dropHarmfulRules(_ enforcer: RuleEnforcer, networks: MachineNetworks) {
        let routing = PolicyRouting(enforcer.settings, hasIPv6: enforcer.hasIPv6)
        // Routes that cannot be listed cannot be removed either.
        let ranges = ((try? routing.destinations(of: .pods)) ?? []).filter { $0 != CIDR($0.network) }
        guard networks.ranges.contains(where: { ranges.contains(where: $0.overlaps) }) else { return }
        enforcer.set(enforcer.builder.pods(in: [], kubelets: []))
    }

    /// Why a stream of the pod network must not be dialled from this machine; nil if it may be. Not for the kubelet.
    package func refusal(toDial target: HostPort, from source: HostPort?) -> Refusal? {
        if target.address.map(MachineNetworks.isOwn) != false {
            return Refusal(.forbidden, "\(target.host) is an address of the host \(self.node), not of a pod")
        }
        guard let address = source?.address, let plan = self.plan, plan.isShadowed(address) else { return nil }
        return Refusal(
            .forbidden, "the source \(address) is also in a network of the host \(self.node), which would get the replies")
    }

    package var rows: [RouteRow] {
        func unavailable(_ reason: String) -> [RouteRow] {
            [RouteRow(destination: "pods", kind: .podNetwork, state: .offline, reason: reason)]
        }
        guard let enforcer = self.enforcer.withLock({ $0 }) else {
            return unavailable("interception has not started; see the log")
        }
        guard let plan = self.plan else {
            return unavailable("no pod routes yet: they come from a server that has pod_network: true and has read the cluster")
        }
        guard plan.hasPodCIDR else { return unavailable("the cluster has no Node \(self.node) with a usable podCIDR") }
        let problem = enforcer.problem(with: InterceptRules.podTable)
        var verdicts =
            plan.map.ranges.map { ($1, plan.verdict(on: $0, $1)) } + plan.map.kubelets.map { ($1, plan.verdict(on: $0, $1)) }
        for (range, route) in plan.map.ranges where plan.verdict(on: range, route) == .intercepted {
            for gap in plan.gaps(in: range) {
                let part = PodRoute(destination: "\(gap)", node: route.node, site: route.site, isTunnelled: route.isTunnelled)
                verdicts.append((part, .skipped(PodPlan.explanation(ofGap: gap, node: route.node))))
            }
        }
        return verdicts.sorted { ($0.0.node, $0.0.destination) < ($1.0.node, $1.0.destination) }.map { route, verdict in
            var row = RouteRow(destination: route.destination, kind: .podNetwork)
            switch verdict {
            case .intercepted:
                row.via = .node(route.node)
                row.state = problem == nil ? .ok : .offline
                row.reason = problem
            case .local: row.via = .local
            case .leftToCNI: row.via = .cni
            case .skipped(let reason):
                row.state = .refused
                row.reason = reason
            }
            return row
        }
    }

    package func observe(_ registry: MetricsRegistry) {
        for transport in [TransportProtocol.tcp, .udp] {
            let counter = registry.counter(
                "gotunnel_pod_connections_total", help: "Connections and flows of the pod network intercepted on this machine.",
                labels: [("protocol", transport.rawValue)])
            self.connections.withLock { $0[transport] = counter }
        }
        let routes = registry.gauge("gotunnel_pod_routes", help: "The podCIDRs and kubelets that this machine intercepts.")
        registry.onScrape { routes.set(self.current.withLock { $0?.count } ?? 0) }
    }

    package func count(_ transport: TransportProtocol) { self.connections.withLock { $0[transport] }?.increment(by: 1) }
}
