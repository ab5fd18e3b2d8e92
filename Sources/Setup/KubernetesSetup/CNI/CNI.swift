import Addresses
import NodeNetwork

/// What a cluster's CNI needs to run over the node network: an overlay that sends from each Node's InternalIP. Pure.
struct CNI: Equatable {
    /// A change to one object.
    struct Setting: Equatable {
        /// As `KIND/NAME`.
        var object: String
        var namespace: String?
        /// For the operator.
        var lines: [String]
        var patch: String
        var patchType = "strategic"
    }

    var name: String
    /// Nil if nothing is missing.
    var setting: Setting?
    var warnings: [String] = []
    /// Where it takes the pods' addresses from; empty if that is unknown.
    var pools: [CIDR] = []

    static let flannelContainer = "kube-flannel"
    static let calicoContainer = "calico-node"
    static let ciliumContainer = "cilium-agent"
    static let kubeRouterContainer = "kube-router"

    private static let calicoMethod = (name: "IP_AUTODETECTION_METHOD", value: "kubernetes-internal-ip")
    static let alternative = "Switch it to VXLAN, or use --pod-network instead of --node-network."

    /// Whether it is known, and no warning says that pods will be out of reach over the node network.
    var hasOverlay: Bool { self != .unknown && self != .missing && !self.warnings.contains { $0.contains("out of reach") } }

    /// The name of the operator's `Installation`, which would undo a change to the DaemonSet.
    static func installation(of daemonSet: Workload) -> String? {
        daemonSet.metadata.ownerReferences?.first { $0.kind == "Installation" }?.name
    }

    static func usesNodeAddress(calico workload: Workload) -> Bool {
        workload.container(Self.calicoContainer)?[Self.calicoMethod.name]?.value == Self.calicoMethod.value
    }

    static func calico(_ daemonSet: Workload, installation: CalicoObject?, pools: [CalicoObject]) -> CNI {
        let container = daemonSet.container(Self.calicoContainer)
        var modes = pools.map(\.spec).filter { $0.disabled != true && $0.cidr?.contains(":") == false }.map {
            [$0.ipipMode, $0.vxlanMode]
        }
        // Until calico-node has run, there are only the defaults for its first pool.
        if modes.isEmpty {
            modes = [[container?["CALICO_IPV4POOL_IPIP"]?.value ?? "Always", container?["CALICO_IPV4POOL_VXLAN"]?.value]]
        }
        let ranges: [String?] =
            pools.isEmpty
            ? [container?["CALICO_IPV4POOL_CIDR"]?.value] : pools.filter { $0.spec.disabled != true }.map(\.spec.cidr)
        var cni = CNI(name: "Calico", pools: ranges.compactMap { $0.flatMap { CIDR($0) } })
        if modes.contains(where: { $0.allSatisfy(Self.isOff) }) {
            cni.warnings.append(
                "Calico has an IP pool without encapsulation, so its pods on workers will be out of reach. \(Self.alternative)")
        }
        if modes.contains(where: { !Self.isOff($0[0]) }) {
            cni.warnings.append(Self.slowIPIP("Calico", remedy: "set ipipMode: Never and vxlanMode: Always in its IPPool"))
        }
        if let name = Self.installation(of: daemonSet) {
            guard installation?.spec.calicoNetwork?.nodeAddressAutodetectionV4?.kubernetes != "NodeInternalIP" else { return cni }
            // The operator rejects more than one method.
            let others = ["firstFound", "interface", "skipInterface", "canReach", "cidrs"].map { #", "\#($0)": null"# }.joined()
            cni.setting = Setting(
                object: "installation.operator.tigera.io/\(name)",
                lines: ["spec.calicoNetwork.nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}"],
                patch:
                    #"{"spec": {"calicoNetwork": {"nodeAddressAutodetectionV4": {"kubernetes": "NodeInternalIP"\#(others)}}}}"#,
                patchType: "merge")
        } else if !Self.usesNodeAddress(calico: daemonSet) {
            let (name, value) = Self.calicoMethod
            let earlier: String = container?[name]?.value.map { ", instead of \($0)" } ?? ""
            cni.setting = Self.setting(
                of: daemonSet, Self.calicoContainer, lines: ["env: \(name)=\(value)\(earlier)"],
                fields: #""env": [{"name": "\#(name)", "value": "\#(value)", "valueFrom": null}]"#)
        }
        return cni
    }

    private static func isOff(_ mode: String?) -> Bool { ["never", "off", ""].contains(mode?.lowercased() ?? "") }

    static func slowIPIP(_ name: String, remedy: String) -> String {
        "\(name) uses IPIP, which works but has no offload. From Linux 6.2, VXLAN is several times faster between workers and "
            + "other Nodes. To switch, \(remedy)."
    }

    /// It sends from each Node's InternalIP, and so needs no setting.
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
            cni.warnings.append(
                "kube-router has no overlay, so pods on workers will be out of reach. Remove --enable-overlay=false, or use "
                    + "--pod-network instead of --node-network.")
        } else if option("overlay-encap") == "fou" {
            cni.check(overlayPort: option("overlay-encap-port").flatMap { Int($0) } ?? 5_555)
        } else {
            cni.warnings.append(Self.slowIPIP("kube-router", remedy: "choose another CNI, such as k0s's provider calico"))
        }
        return cni
    }

    /// 0 stands for the default.
    mutating func check(overlayPort port: Int) {
        if port != 0, !AdmittedTraffic.overlayPorts.contains(port) {
            self.warnings.append(Self.needs(port: port, "\(self.name)'s overlay"))
        }
    }

    static func needs(port: Int, _ subject: String) -> String {
        "\(subject) uses UDP port \(port), which the node network refuses by default. Before a worker joins, run gotunnelctl "
            + "settings edit and add kubernetes: {allow_ports: [\(port)]}."
    }

    static let unknown = CNI(
        name: "unknown",
        warnings: [
            "The CNI is not flannel, Calico, Cilium or kube-router. Pods on workers are reached only if it has an overlay, such "
                + "as VXLAN, that sends from each Node's InternalIP. If it has none, use --pod-network instead of "
                + "--node-network."
        ])

    static let missing = CNI(
        name: "none",
        warnings: [
            """
            The cluster has no CNI yet. Install one with an overlay, and with its setting:

              flannel  the variable FLANNELD_IFACE from status.podIP
              Calico   \(Self.calicoMethod.name)=\(Self.calicoMethod.value), or with its operator
                       nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}
              Cilium   none

            Or install it as it comes, and repeat this command before a worker joins.
            """
        ])

    static func setting(of daemonSet: Workload, _ container: String, lines: [String], fields: String) -> Setting {
        Setting(
            object: "daemonset/\(daemonSet.metadata.name)", namespace: daemonSet.metadata.namespace, lines: lines,
            patch: #"{"spec": {"template": {"spec": {"containers": [{"name": "\#(container)", \#(fields)}]}}}}"#)
    }
}
