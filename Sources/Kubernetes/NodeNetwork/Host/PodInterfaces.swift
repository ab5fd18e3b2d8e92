/// The interfaces behind which the supported CNIs have only pods: this Node's, or those of other Nodes. Pure.
///
/// An address alone does not show a pod, because the default pools of Calico and Cilium contain most LANs.
enum PodInterfaces {
    private static let flannel: [String] = ["cni0", "flannel*"]
    private static let calico: [String] = ["cali*", "tunl0", "vxlan.calico", "vxlan-v6.calico", "wireguard.cali", "wg-v6.cali"]
    private static let cilium: [String] = ["cilium_*", "lxc*"]
    private static let kubeRouter: [String] = ["kube-bridge", "tun-*"]
    private static let kubeOVN: [String] = ["ovn0"]
    /// A CNI follows these with at least so many digits of a hash. LXC's `lxcbr0` or a VPN's `tun-de` only begin alike.
    private static let hashLengths: [String: Int] = ["cali": 1, "lxc": 12, "tun-": 7]
    /// The interfaces that lead only to this Node's pods.
    private static let local: Set<String> = ["cni0", "cali*", "lxc*", "kube-bridge"]

    /// Every Node of Cilium has this interface.
    static let ciliumHost = "cilium_host"
    /// As nftables matches them, so that a new pod needs no new rule.
    static let patterns: [String] = [Self.flannel, Self.calico, Self.cilium, Self.kubeRouter, Self.kubeOVN].flatMap(\.self)
    /// The interfaces that lead to pods on other Nodes.
    static let overlays: [String] = Self.patterns.filter { !Self.local.contains($0) }

    static func includes(_ name: String) -> Bool { Self.name(name, matches: Self.patterns) && !Self.isLookalike(name) }

    /// Whether it matches a pattern although it is another program's.
    static func isLookalike(_ name: String) -> Bool {
        Self.hashLengths.contains { prefix, length in
            let hash: Substring = name.dropFirst(prefix.count)
            return name.hasPrefix(prefix) && (hash.count < length || !hash.allSatisfy(\.isHexDigit))
        }
    }

    /// Whether it shows a CNI that may ignore the Node's podCIDR. Any machine with the module ipip has `tunl0`.
    static func hasOwnPools(_ name: String) -> Bool {
        name != "tunl0" && Self.includes(name) && Self.name(name, matches: Self.calico + Self.cilium)
    }

    private static func name(_ name: String, matches patterns: [String]) -> Bool {
        patterns.contains { $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : name == $0 }
    }
}
