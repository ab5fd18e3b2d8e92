import Addresses
import AdminModel
import Kubernetes
import KubernetesSetup

/// One row for each Node, with the lowest layer that fails as its cause.
enum NodeHealthDiagnosis {
    /// - Parameter total: how many Nodes the cluster has.
    static func rows(_ nodes: [NodeHealth], total: Int) -> [Finding] {
        let rows = nodes.map(Self.row)
        guard total > nodes.count else { return rows }
        return rows + [
            Finding(
                .nodes, .skipped, "\(total - nodes.count) of \(total) Nodes left out", remedy: "run gotunnelctl doctor --nodes")
        ]
    }

    /// Whether the Node's row already says why no connection to its kubelet comes about.
    static func explainsKubelet(_ health: NodeHealth) -> Bool {
        if case .unreachable? = health.kubelet { return true }
        return Self.isOutOfReach(health)
    }

    static func isOutOfReach(_ health: NodeHealth) -> Bool { Self.pathProblem(of: health) != nil }

    /// The workers' pods in sum, for the check `workloads`.
    static func workloads(_ nodes: [NodeHealth]) -> [Finding] {
        let tried = nodes.filter { $0.route != nil && !$0.pods.isEmpty && !Self.isOutOfReach($0) }
        // The row of a Node whose pods do not answer says so.
        guard tried.isEmpty else {
            return tried.compactMap(\.reachedPod).prefix(1).map {
                Finding(.workloads, .ok, "reaches a pod across the tunnel at \($0)")
            }
        }
        return [Finding(.workloads, .skipped, "a pod across the tunnel was not tried: no Service has one on a Node that answers")]
    }

    static func subject(ofNode name: String) -> String { "Node \(name)" }

    private static func row(_ health: NodeHealth) -> Finding {
        let subject: String = Self.subject(ofNode: health.node.name)
        let problems: [Finding] =
            Self.pathProblem(of: health).map { [$0] }
            ?? [Self.kubeletProblem(of: health), Self.podProblem(of: health), Self.ipv6Problem(of: health)].compactMap(\.self)
        guard let worst = problems.first(where: { $0.status == .fault }) ?? problems.first else {
            let isChecked = health.hasKubelet || health.echo != .untried
            return Finding(.nodes, isChecked ? .ok : .skipped, about: subject, Self.summary(of: health)).with(
                Self.doubt(about: health))
        }
        var finding = Finding(
            .nodes, worst.status, about: subject, problems.map(\.message).joined(separator: ", and "), remedy: worst.remedy
        )
        finding.machine = health.node.name
        return finding.with(worst.lead)
    }

    /// One part of a Node's row.
    private static func problem(status: Finding.Status = .fault, message: String, remedy: String?, lead: Lead? = nil) -> Finding {
        Finding(.nodes, status, message, remedy: remedy).with(lead)
    }

    private static func doubt(about health: NodeHealth) -> Lead? {
        guard let pod = health.pods.first(where: { $0.target == health.reachedPod }), pod.isRefused else { return nil }
        return Self.lead(toPod: pod.target, health)?.suspecting("its pod \(pod.target) is refused")
    }

    /// A Node may have another name than its daemon, so the receiver is named by its address.
    private static func lead(toPod pod: HostPort, _ health: NodeHealth) -> Lead? {
        var lead = Lead(
            to: pod, from: health.sourcePod.map { .pod($0) } ?? .thisMachine, at: health.node.internalIPv4?.description)
        lead?.mayMeetPolicy = true
        return lead
    }

    private static func kubeletLead(_ health: NodeHealth) -> Lead? {
        health.node.internalIPv4.map { Lead(address: $0, port: health.node.kubeletPort, receiver: "\($0)", speaksTLS: true) }
    }

    private static func echoLead(to address: IPAddress?, size: Int? = nil, _ health: NodeHealth) -> Lead? {
        address.map { Lead(kind: .echo, address: $0, size: size, receiver: health.node.internalIPv4?.description) }
    }

    private static func summary(of health: NodeHealth) -> String {
        let address: String = health.node.internalIPv4?.description ?? ""
        let echo: String =
            switch health.echo {
            case .answered(let size): "\(size) bytes to \(address) and back"
            case .untried: "packet size not tried (needs root)"
            case .failed, .onlySmall: "packet size not tried (no answer to ping)"
            }
        let pod: String = health.reachedPod.map { "pod \($0)" } ?? "no pod of a Service to try"
        return "\(echo), \(health.hasKubelet ? "kubelet" : "kubelet not tried"), \(pod)" + Self.ipv6Summary(of: health)
    }

    private static func ipv6Summary(of health: NodeHealth) -> String {
        var parts: [String] = []
        if case .answered(let size) = health.ipv6.echo, let address = health.node.internalIPv6 {
            parts.append("\(size) bytes to \(address) and back")
        }
        if let pod = health.ipv6.reachedPod { parts.append("pod \(pod)") }
        return parts.isEmpty ? "" : "; by IPv6, \(parts.joined(separator: ", "))"
    }

    private static func examine(_ health: NodeHealth) -> String {
        if health.isAskedToo { return "see its other findings, or run sudo gotunnelctl doctor there" }
        return health.route != nil || health.node.isControlPlane
            ? "run gotunnelctl doctor \(health.node.name)"
            : "it is reached without the tunnel: see whether it is up, and this machine's route to it; behind NAT, it must join as a worker"
    }

    private static func pathProblem(of health: NodeHealth) -> Finding? {
        guard let address = health.node.internalIPv4 else {
            return Self.problem(message: "it has no IPv4 InternalIP", remedy: "start its kubelet with --node-ip")
        }
        if let route = health.route, let reason = route.problem?.message {
            // Without a worker, the reason has the remedy.
            return Self.problem(message: reason, remedy: route.worker == nil ? nil : Self.examine(health))
        }
        switch health.echo {
        case .failed(let reason) where !health.hasKubelet && health.reachedPod == nil:
            return Self.problem(
                message: "\(address) does not answer: \(reason)", remedy: Self.examine(health), lead: Self.kubeletLead(health))
        case .onlySmall(let size):
            return Self.problem(
                message: "\(address) answers small packets, but not one of \(size) bytes",
                remedy: "compare the MTUs of both machines and of the path between them",
                lead: Self.echoLead(to: address, size: size, health))
        default: return nil
        }
    }

    private static func ipv6Problem(of health: NodeHealth) -> Finding? {
        let ipv6: NodeHealth.IPv6 = health.ipv6
        let remedy: String = Self.examine(health)
        let reachesNoPod: Bool = ipv6.reachedPod == nil && !ipv6.pods.isEmpty
        if let reason = ipv6.route?.problem?.message {
            return Self.problem(status: reachesNoPod ? .fault : .warning, message: reason, remedy: remedy)
        }
        if let announced = health.node.flannelIPv6Address, announced != health.node.internalIPv6 {
            return Self.problem(
                status: reachesNoPod ? .fault : .warning,
                message:
                    "flannel announces \(announced), which is not its IPv6 InternalIP, so the tunnel does not carry that overlay",
                remedy: "start its kubelet with both addresses in --node-ip, then restart flannel there")
        }
        let address: String = health.node.internalIPv6?.description ?? ""
        switch ipv6.echo {
        case .failed(let reason) where ipv6.reachedPod == nil:
            // A firewall may drop only ICMP.
            return Self.problem(
                status: reachesNoPod ? .fault : .warning, message: "\(address) does not answer: \(reason)", remedy: remedy,
                lead: ipv6.pods.first.flatMap { Self.lead(toPod: $0.target, health) })
        case .onlySmall(let size):
            return Self.problem(
                message: "\(address) answers small packets, but not one of \(size) bytes",
                remedy: "compare the MTUs of both machines and of the path between them",
                lead: Self.echoLead(to: health.node.internalIPv6, size: size, health))
        default:
            guard reachesNoPod, health.reachedPod != nil || health.pods.isEmpty, let first = ipv6.pods.first else { return nil }
            return Self.problem(
                status: ipv6.pods.count == 1 ? .warning : .fault,
                message: "no pod answers by IPv6 (\(first.target): \(first.failure ?? ""))",
                remedy: "unless a NetworkPolicy explains it, the CNI's IPv6 overlay is broken: \(remedy)",
                lead: Self.lead(toPod: first.target, health))
        }
    }

    private static func kubeletProblem(of health: NodeHealth) -> Finding? {
        let reason: String
        switch health.kubelet {
        case nil, .connected?: return nil
        case .unreachable(let text)?, .handshakeFailed(let text)?: reason = text
        case .rejected(let error)?: reason = "\(error)"
        }
        // Only a worker's doctor examines its own kubelet.
        let remedy: String =
            health.route == nil ? "see whether it runs there, and listens at the InternalIP" : Self.examine(health)
        var lead: Lead? = Self.kubeletLead(health)
        lead?.remedyIfNothingListens =
            "start the kubelet there, or the agent of k3s or RKE2; if it keeps ending, see its journal. If it runs, it listens at "
            + "another address"
        return Self.problem(message: "its kubelet does not answer (\(reason))", remedy: remedy, lead: lead)
    }

    private static func flannelRemedy(_ health: NodeHealth) -> String {
        guard health.node.distribution == .k3s else {
            return
                "remove any annotation public-ip-overwrite of that Node, run gotunnelctl kubernetes-sync, and restart flannel there"
        }
        let announced: [IPAddress] = [health.node.flannelAddress, health.node.flannelIPv6Address].compactMap(\.self)
        let internalIPs: [IPAddress?] = [health.node.internalIPv4, health.node.internalIPv6]
        let announcesExternalIP: Bool = announced.contains {
            !internalIPs.contains($0) && health.node.addresses.contains(.address($0))
        }
        if announcesExternalIP {
            return health.route == nil
                ? "unless Nodes reach each other only at those addresses, start the k3s servers without flannel-external-ip. "
                    + "Then run \(K3sAnnotations.removal(from: health.node.name, withExternalIP: false)), and restart k3s there"
                : "run \(K3sAnnotations.removal(from: health.node.name, withExternalIP: true)), and start k3s there without "
                    + "node-external-ip"
        }
        return health.route == nil
            ? "start k3s there with --flannel-iface and the interface that has the InternalIP"
            : "run gotunnelctl join --node-network there, and start k3s without a --flannel-iface of its own"
    }

    private static func podProblem(of health: NodeHealth) -> Finding? {
        if let announced = health.node.flannelAddress, let address = health.node.internalIPv4, announced != address {
            // The annotation outlasts flannel.
            return Self.problem(
                status: health.reachedPod == nil && !health.pods.isEmpty ? .fault : .warning,
                message:
                    "flannel announces \(announced) instead of the InternalIP \(address), so Nodes that reach it without the "
                    + "tunnel send its overlay there, unencrypted",
                remedy: Self.flannelRemedy(health))
        }
        if case .onlySmall(let size) = health.podEcho, let pod = health.reachedPod?.address {
            return Self.problem(
                message: "its pod \(pod) answers small packets, but not one of \(size) bytes",
                remedy: "the tunnel carries those, so compare the MTUs of the CNI's devices on both Nodes, and restart its pod",
                lead: Self.echoLead(to: pod, size: size, health))
        }
        guard health.reachedPod == nil, let first = health.pods.first else { return nil }
        let example = "\(first.target): \(first.failure ?? "")"
        let remedy = "unless a NetworkPolicy explains it, the CNI's overlay is broken: \(Self.examine(health))"
        let lead: Lead? = Self.lead(toPod: first.target, health)
        return health.pods.count == 1
            ? Self.problem(
                status: .warning, message: "its only known pod does not answer (\(example))", remedy: remedy, lead: lead)
            : Self.problem(message: "none of \(health.pods.count) pods answers (\(example))", remedy: remedy, lead: lead)
    }
}
