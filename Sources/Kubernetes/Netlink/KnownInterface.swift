import Settings

/// The one table of the names that CNIs and container runtimes give their interfaces. Pure.
///
/// Names decide, because an address does not show a pod: Calico's default pool 192.168.0.0/16 and Cilium's 10.0.0.0/8 contain
/// most LANs. If a name misleads, as when `virbr1` has a port in the office's LAN and no router, the machines there may enter the
/// cluster until `kubernetes.interfaces` lists it as `outside`. `InterfaceRoles` judges the names that are missing here.
package struct KnownInterface: Sendable, Equatable {
    package enum Purpose: Sendable {
        /// The interface leads only to this Node's pods, or holds the addresses of Services.
        case localPods
        /// The interface leads to the pods of other Nodes, and perhaps to this Node's too.
        case overlay
        case containers
    }

    package enum Owner: String, Sendable {
        case flannel
        case calico = "Calico"
        case cilium = "Cilium"
        case kubeRouter = "kube-router"
        case kubeProxy = "kube-proxy"
        case nodeLocalDNS = "NodeLocal DNSCache"
        case kubeOVN = "Kube-OVN"
        case antrea = "Antrea"
        case openVSwitch = "Open vSwitch"
        case weave = "Weave Net"
        case docker = "Docker"
        case podman = "Podman"
        case nerdctl
        case lxc = "LXC"
        case libvirt
    }

    package let pattern: InterfacePattern
    package let purpose: Purpose
    package let owner: Owner
    /// If it is not 0, the `*` stands for at least so many hexadecimal digits. Docker's `br-0a1b2c3d4e5f` has them, and OpenWrt's
    /// `br-wan` only begins alike.
    private let hashLength: Int
    /// Whether machines without that CNI may have the interface too, as any with the module ipip has `tunl0`.
    package let isShared: Bool

    /// Every Node of Cilium has this interface.
    package static let ciliumHost = "cilium_host"

    package static let all: [KnownInterface] = [
        .init("cni0", .localPods, .flannel),
        .init("flannel*", .overlay, .flannel),
        .init("cali*", .localPods, .calico, hashLength: 1),
        .init("tunl0", .overlay, .calico, isShared: true),
        .init("bpfin.cali", .localPods, .calico),
        .init("bpfout.cali", .localPods, .calico),
        .init("vxlan.calico", .overlay, .calico),
        .init("vxlan-v6.calico", .overlay, .calico),
        .init("wireguard.cali", .overlay, .calico),
        .init("wg-v6.cali", .overlay, .calico),
        .init("cilium_*", .overlay, .cilium),
        .init("lxc*", .localPods, .cilium, hashLength: 12),
        .init("lxc_health", .localPods, .cilium),
        .init("kube-bridge", .localPods, .kubeRouter),
        .init("kube-dummy-if", .localPods, .kubeRouter),
        .init("tun-*", .overlay, .kubeRouter, hashLength: 7),
        .init("kube-ipvs0", .localPods, .kubeProxy),
        .init("nodelocaldns", .localPods, .nodeLocalDNS),
        .init("ovn0", .overlay, .kubeOVN),
        .init("antrea-*", .overlay, .antrea),
        .init("genev_sys_*", .overlay, .openVSwitch, isShared: true),
        .init("weave", .overlay, .weave),
        .init("docker*", .containers, .docker),
        .init("br-*", .containers, .docker, hashLength: 12),
        .init("podman*", .containers, .podman),
        .init("cni-podman*", .containers, .podman),
        .init("nerdctl*", .containers, .nerdctl),
        .init("lxcbr*", .containers, .lxc),
        .init("lxdbr*", .containers, .lxc),
        .init("incusbr*", .containers, .lxc),
        .init("virbr*", .containers, .libvirt),
    ]

    /// The entries of the CNIs.
    package static let ofPods: [KnownInterface] = Self.all.filter { $0.purpose != .containers }

    private init(_ pattern: String, _ purpose: Purpose, _ owner: Owner, hashLength: Int = 0, isShared: Bool = false) {
        self.pattern = InterfacePattern(pattern)
        self.purpose = purpose
        self.owner = owner
        self.hashLength = hashLength
        self.isShared = isShared
    }

    package static func named(_ name: String) -> KnownInterface? { Self.all.first { $0.includes(name) } }

    package static func leadsToPods(_ name: String) -> Bool { Self.ofPods.contains { $0.includes(name) } }

    /// Whether nftables would take the name for a CNI's although it is another program's, as with a VPN's `tun-de`.
    package static func isLookalike(_ name: String) -> Bool {
        Self.ofPods.contains { $0.pattern.matches(name) } && !Self.leadsToPods(name)
    }

    /// Whether the interface shows a CNI that may ignore the Node's podCIDR.
    package static func showsOwnPools(_ name: String) -> Bool {
        guard let known = Self.named(name), !known.isShared else { return false }
        return known.owner == .calico || known.owner == .cilium
    }

    private func includes(_ name: String) -> Bool {
        guard self.pattern.matches(name) else { return false }
        let hash: Substring = name.dropFirst(self.pattern.stem.count)
        return self.hashLength == 0 || (hash.count >= self.hashLength && hash.allSatisfy(\.isHexDigit))
    }
}
