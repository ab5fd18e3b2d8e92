import Addresses
import AdminModel
import Kubernetes
import Provisioning
import Settings

/// The check `nodes`, on a controller or a worker with `node_network`.
enum NodeNetworkDiagnosis {
    private static let device = NodeNetworkSettings.interface

    static func findings(_ facts: NodeNetworkFacts, role: Role) -> [Finding] {
        guard let address = facts.address else { return [Self.outage(facts)] + Self.routers(facts) }
        if let interruption = facts.network.interruption {
            return [Finding(.nodes, .fault, about: Self.device, interruption.text)]
        }
        let problems: [Finding] =
            facts.network.problems.compactMap(Self.finding(of:)) + facts.others.compactMap(Self.finding(about:))
        let workers: Int = facts.others.count { $0.isOfOnlineWorker && !$0.ipv6 }
        let summary =
            (address.ipv6.map { "has the addresses \(address.ipv4) and \($0)" } ?? "has the address \(address)")
            + (role == .server ? ", and reaches \(counted(workers, "worker"))" : "")
        return [Finding(.nodes, .ok, about: Self.device, summary)] + problems.limited() + Self.path(facts)
            + Self.kubelet(facts, address) + Self.overlays(facts, role, address) + Self.routers(facts) + Self.gateway(facts)
    }

    private static func gateway(_ facts: NodeNetworkFacts) -> [Finding] {
        guard facts.network.role == .controller, !facts.network.lanHosts.isEmpty, !facts.isForwarding else { return [] }
        return [
            Finding(
                .nodes, .warning, about: "lan_hosts", "this controller forwards nothing, so its workers do not reach those hosts",
                remedy: "set the sysctl net.ipv4.ip_forward to 1")
        ]
    }

    private static func outage(_ facts: NodeNetworkFacts) -> Finding {
        if let reason = facts.network.reason { return Finding(.nodes, .fault, about: Self.device, "is down: \(reason)") }
        guard facts.hasTUN else {
            return Finding(
                .nodes, .fault, "/dev/net/tun is missing",
                remedy: "run modprobe tun, or give this container the device; then restart the daemon")
        }
        return facts.absence.map { Finding(.nodes, .skipped, $0) }
            ?? Finding(.nodes, .fault, "the daemon runs without node_network", remedy: "restart it")
    }

    /// Without IPv6, a Node still works.
    private static func finding(of problem: NodeNetworkProblem) -> Finding? {
        guard problem.kind != .refusedStrangers else { return nil }
        let isFault: Bool = problem.kind == .outOfReach && !problem.ipv6
        return Finding(.nodes, isFault ? .fault : .warning, about: problem.subject, problem.message)
    }

    /// A worker that is offline is no fault of this machine. One whose Node has another address can never be reached.
    private static func finding(about other: NodeAddressStatus) -> Finding? {
        guard let problem = other.problem else { return nil }
        guard let worker = other.worker else { return Self.finding(of: problem) }
        guard problem.kind == .wrongInternalIP else { return Finding(.nodes, .warning, about: worker, problem.message) }
        return Finding(
            .nodes, problem.ipv6 ? .warning : .fault, about: worker, problem.message,
            remedy: "run gotunnelctl join --node-network on \(worker)")
    }

    private static func path(_ facts: NodeNetworkFacts) -> [Finding] {
        let silent: [(key: String, value: String)] = facts.silentNodes.sorted { $0.key < $1.key }
        if let first = silent.first, silent.count == facts.triedNodes {
            return [
                Finding(
                    .nodes, .warning, "no controller's kubelet answers through \(Self.device) (\(first.key): \(first.value))",
                    remedy: "run gotunnelctl doctor on a controller"
                ).with(Self.lead(toKubeletAt: first.key))
            ]
        }
        return silent.map { host, reason in
            Finding(
                .nodes, .warning, about: "Node \(host)", "does not answer through \(Self.device): \(reason)",
                // Only a controller can tell an ordinary Node from a worker whose kubelet has lost its settings.
                remedy:
                    "run gotunnelctl nodes on a controller, which says whether that Node is on, and whether it has to join; "
                    + "see \"Add an ordinary Node\" in docs/tasks/add-machines.md"
            ).with(Self.lead(toKubeletAt: host)?.suspecting("does not answer through \(Self.device): \(reason)"))
        }.limited()
    }

    private static func lead(toKubeletAt host: String) -> Lead? {
        IPAddress(host).map { Lead(address: $0, port: Node.defaultKubeletPort) }
    }

    private static func routers(_ facts: NodeNetworkFacts) -> [Finding] {
        facts.hiddenRouters.map {
            Finding(
                .nodes, .fault, about: "router \($0.address)",
                "the route \($0.route) on \($0.interface) hides it, and the rest of the LAN in that range",
                remedy: "if that is the CNI's, give the CNI a pool that does not overlap the LAN, or renumber the LAN")
        }
    }

    private static func kubelet(_ facts: NodeNetworkFacts, _ address: NodeIP) -> [Finding] {
        // An ordinary Node's kubelet finds its address by itself.
        guard !facts.isOrdinaryNode, let kubelet = facts.kubelet, !kubelet.uses(address) else { return [] }
        let given: String = [kubelet.nodeIP, kubelet.nodeIPv6].compactMap { $0?.description }.joined(separator: ",")
        let flag: String = given.isEmpty ? "without --node-ip" : "with --node-ip=\(given)"
        return [
            Finding(
                .nodes, kubelet.nodeIP == address.ipv4 ? .warning : .fault, about: "kubelet",
                "runs \(flag), so its Node's InternalIP is not the node address \(address)",
                remedy: "run gotunnelctl join --node-network")
        ]
    }

    /// Other VXLAN devices may have nothing to do with Kubernetes.
    private static func overlays(_ facts: NodeNetworkFacts, _ role: Role, _ address: NodeIP) -> [Finding] {
        facts.overlays.sorted { $0.key < $1.key }.compactMap { name, source in
            let expected: IPAddress? = source.isIPv6 ? address.ipv6 : role == .client ? address.ipv4 : facts.internalIP
            guard expected.map({ source != $0 }) ?? (source == address.ipv4), let setting = Self.setting(for: name) else {
                return nil
            }
            var remedy = "\(setting) (gotunnelctl kubernetes-sync on a controller offers that), then restart its pod on this Node"
            if facts.isK3s, name.hasPrefix("flannel") {
                remedy =
                    role == .client
                    ? "run gotunnelctl join --node-network, and restart k3s without a --flannel-iface of its own"
                    : "start k3s with --flannel-iface and the interface that has the InternalIP"
            }
            // Calico refuses packets that the tunnel has given another source.
            let isCarried: Bool = name.hasPrefix("flannel.")
            let consequence: String =
                isCarried
                ? "so Nodes that are not workers send to it unencrypted" : "so other Nodes may refuse its pods' packets"
            return Finding(
                .nodes, isCarried ? .warning : .fault, about: name,
                "sends from \(source), not from the Node's InternalIP\(expected.map { " \($0)" } ?? ""), \(consequence)",
                remedy: remedy)
        }
    }

    private static func setting(for device: String) -> String? {
        if device.hasPrefix("flannel.") { return "give flannel FLANNELD_IFACE from status.podIP" }
        if device.hasPrefix("flannel-v6.") { return "give flannel its setting for dual stack" }
        if device == "vxlan-v6.calico" { return "give Calico IP6_AUTODETECTION_METHOD=kubernetes-internal-ip" }
        return device == "vxlan.calico" ? "give Calico IP_AUTODETECTION_METHOD=kubernetes-internal-ip" : nil
    }
}
