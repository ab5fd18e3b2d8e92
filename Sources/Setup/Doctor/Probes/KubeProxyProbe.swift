import Addresses
import AdminModel
import Glibc
import Netlink
import PacketTrace
import Provisioning
import Support

/// kube-proxy on this Node. Its rules outlast it, so Services work until their pods change, and no connection shows that it is gone.
struct KubeProxyFacts: Sendable, Equatable {
    enum State: Sendable, Equatable {
        case healthy
        /// Its health check says that its rules are out of date.
        case behind
        case hung
        /// Nothing listens at its usual ports.
        case absent
    }

    var state: State
    /// Nil if this user may not read the rules.
    var hasRules: Bool?
    /// The pods' bridge, if the packets between its ports bypass those rules.
    var unfilteredBridge: String?

    var findings: [Finding] {
        func fault(_ message: String) -> [Finding] {
            [Finding(.workloads, .fault, about: "kube-proxy", message, remedy: ServiceDiagnosis.kubeProxyRemedy)]
        }
        let consequence = "so Services on this Node miss every change of their pods"
        switch self.state {
        case .absent: return self.hasRules ?? false ? fault("has left its rules but does not run, \(consequence)") : []
        case .hung: return fault("does not answer its health check, \(consequence)")
        case .behind: return fault("fails its health check, \(consequence)")
        case .healthy:
            guard let bridge = self.unfilteredBridge else { return [Finding(.workloads, .ok, about: "kube-proxy", "runs")] }
            return [
                Finding(
                    .workloads, .fault, about: "net.bridge.bridge-nf-call-iptables",
                    "is not 1, so the pods on \(bridge) get no answer from a Service's pod on this Node",
                    remedy: "run \"modprobe br_netfilter; sysctl -w net.bridge.bridge-nf-call-iptables=1\", and keep that in "
                        + "/etc/modules-load.d and /etc/sysctl.d")
            ]
        }
    }
}

struct KubeProxyProbe {
    let timeout: Duration

    /// The defaults of kubeadm, k3s, RKE2 and k0s.
    private static let healthPort: UInt16 = 10_256
    private static let metricsPort: UInt16 = 10_249

    func facts(_ listing: FirewallListing?) async -> KubeProxyFacts {
        KubeProxyFacts(state: await self.state(), hasRules: listing?.hasKubeProxysRules, unfilteredBridge: Self.unfilteredBridge)
    }

    private func state() async -> KubeProxyFacts.State {
        var sender = ProbeSender(timeout: self.timeout)
        let metrics: Probe.Outcome = await sender.send(Probe(.tcp, address: "127.0.0.1", port: Self.metricsPort))
        sender.conversation = { [sender] descriptor in
            defer { close(descriptor) }
            // /healthz would also fail while the Node is being deleted. A version without /livez answers 404.
            let (reply, outcome) = await sender.ask(Array("GET /livez HTTP/1.0\r\n\r\n".utf8), on: descriptor)
            guard outcome.result == .answered else { return Probe.Outcome(.failed, Self.hung) }
            return reply.dropFirst("HTTP/1.0 ".count).starts(with: "503".utf8) ? Probe.Outcome(.failed, Self.behind) : outcome
        }
        let health: Probe.Outcome = await sender.send(Probe(.tcp, address: "127.0.0.1", port: Self.healthPort))
        return switch health.reason {
        case Self.hung: .hung
        case Self.behind: .behind
        default: health.result == .refused && metrics.result == .refused ? .absent : .healthy
        }
    }

    private static let hung = "hung"
    private static let behind = "behind"

    private static var unfilteredBridge: String? {
        // The check `nodes` says so if the interfaces cannot be read.
        let bridge: Interface? = (try? Interface.all())?.first { $0.kind == "bridge" && KnownInterface.leadsToPods($0.name) }
        // A sandbox may hide all sysctls.
        guard let bridge, access("/proc/sys/net", F_OK) == 0 else { return nil }
        let switches: [String] = [
            "/proc/sys/net/bridge/bridge-nf-call-iptables", "/sys/class/net/\(bridge.name)/bridge/nf_call_iptables",
        ]
        return switches.contains { MachineProbe.text(of: $0)?.hasPrefix("1") ?? false } ? nil : bridge.name
    }
}
