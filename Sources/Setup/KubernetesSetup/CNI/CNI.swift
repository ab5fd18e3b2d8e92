import Addresses
import NodeNetwork

/// What a cluster's CNI needs to run over the node network: an overlay that sends from each Node's InternalIP. Pure.
struct CNI: Equatable {
    /// A change to one object.
    struct Setting: Equatable {
        /// In the form `KIND/NAME`.
        var object: String
        var namespace: String?
        /// The change as the operator is shown it.
        var lines: [String]
        var patch: String
        var patchType = "strategic"
    }

    /// Whether pods on workers will be reached over the node network.
    enum Reach: Equatable {
        case overlay
        case outOfReach(reason: String)
        /// The CNI is missing, or is none that gotunnel knows.
        case unknown
    }

    var name: String
    var reach: Reach = .overlay
    /// Nil if nothing is missing.
    var setting: Setting?
    var warnings: [String] = []
    var neededPorts: [NeededPorts] = []
    /// Where it takes the pods' addresses from; empty if that is unknown.
    var pools: [CIDR] = []
    /// False if its overlay carries the pods' IPv6 inside IPv4.
    var needsIPv6Nodes: Bool = true

    static let flannelContainer = "kube-flannel"
    static let calicoContainer = "calico-node"
    static let ciliumContainer = "cilium-agent"
    static let kubeRouterContainer = "kube-router"

    static let alternative = "Switch it to VXLAN, or use --pod-network instead of --node-network."

    var hasOverlay: Bool { self.reach == .overlay }

    /// Notes a part of its configuration that keeps pods on workers from being reached.
    mutating func markOutOfReach(_ warning: String) {
        self.reach = .outOfReach(reason: warning)
        self.warnings.append(warning)
    }

    static func slowIPIP(_ name: String, remedy: String) -> String {
        "\(name) uses IPIP, which works but has no offload. VXLAN is several times faster between workers and "
            + "other Nodes. To switch, \(remedy)."
    }

    /// kube-router sends from each Node's InternalIP, and so needs no setting.
    static func kubeRouter(_ daemonSet: Workload) -> CNI {
        let container = daemonSet.container(Self.kubeRouterContainer)
        let words: [String] = (container?.command ?? []) + (container?.args ?? [])
        func option(_ name: String) -> String? {
            words.last { $0.hasPrefix("--\(name)=") }.map { String($0.dropFirst(name.count + 3)) }
        }
        // Without its router, it only enforces NetworkPolicy or serves Services beside another CNI.
        guard option("run-router") != "false" else { return .unknown }
        var cni = CNI(name: "kube-router")
        if option("enable-overlay") == "false" {
            cni.markOutOfReach(
                "kube-router has no overlay, so pods on workers will be out of reach. Remove --enable-overlay=false, or use "
                    + "--pod-network instead of --node-network.")
        } else if option("overlay-encap") == "fou" {
            cni.check(overlayPort: option("overlay-encap-port").flatMap { Int($0) } ?? 5_555)
        } else {
            cni.warnings.append(Self.slowIPIP("kube-router", remedy: "choose another CNI, such as k0s's provider calico"))
        }
        if words.contains("--enable-ipv6") || option("enable-ipv6") == "true" {
            cni.warnings.append(
                "kube-router tunnels IPv6 in IPv6, which the node network does not admit, so pods on workers will have only IPv4."
            )
        }
        return cni
    }

    /// 0 stands for the default.
    mutating func check(overlayPort port: Int) {
        if port != 0, !AdmittedTraffic.overlayPorts.contains(port) {
            self.neededPorts.append(NeededPorts(udp: port, for: "\(self.name)'s overlay"))
        }
    }

    static let unknown = CNI(
        name: "unknown", reach: .unknown,
        warnings: [
            "The CNI is not flannel, Calico, Cilium or kube-router. Pods on workers are reached only if it has an overlay, such "
                + "as VXLAN, that sends from each Node's InternalIP. If it has none, use --pod-network instead of "
                + "--node-network."
        ])

    static let missing = CNI(
        name: "none", reach: .unknown,
        warnings: [
            """
            The cluster has no CNI yet. Unless its distribution brings one, as k3s does, install one with an overlay,
            and with its setting:

              flannel  the variable FLANNELD_IFACE from status.podIP
              Calico   IP_AUTODETECTION_METHOD=\(Self.calicoMethod), or with its operator
                       nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}
              Cilium   none

            Or, as is easier with dual stack, install it as it comes, and repeat this command before a worker joins.
            """
        ])

    static func setting(of daemonSet: Workload, _ container: String, lines: [String], fields: String) -> Setting {
        Setting(
            object: "daemonset/\(daemonSet.metadata.name)", namespace: daemonSet.metadata.namespace, lines: lines,
            patch: #"{"spec": {"template": {"spec": {"containers": [{"name": "\#(container)", \#(fields)}]}}}}"#)
    }
}
