import FoundationEssentials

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
    var warning: String?

    static let flannelContainer = "kube-flannel"
    static let calicoContainer = "calico-node"
    static let ciliumContainer = "cilium-agent"

    private static let flannelFlag = "--iface=$(POD_IP)"
    private static let calicoMethod = (name: "IP_AUTODETECTION_METHOD", value: "kubernetes-internal-ip")
    private static let alternative = "Switch it to VXLAN, or use --pod-network instead of --node-network."

    /// - Parameter configuration: `net-conf.json`.
    static func flannel(_ daemonSet: Workload, configuration: String?) -> CNI {
        struct Configuration: Decodable {
            struct Backend: Decodable {
                enum CodingKeys: String, CodingKey { case type = "Type", isDirect = "DirectRouting" }
                let type: String?
                let isDirect: Bool?
            }
            enum CodingKeys: String, CodingKey { case backend = "Backend" }
            let backend: Backend?
        }
        let backend = configuration.flatMap { try? JSONDecoder().decode(Configuration.self, from: Data($0.utf8)) }?.backend
        var cni = Self.flannel(backend: backend?.type)
        // It takes a route without a gateway, such as those of the device, for a shared LAN.
        if backend?.isDirect == true {
            cni.warning =
                "flannel's DirectRouting bypasses its overlay, so pods on workers will be out of reach. "
                + "Switch it off, or use --pod-network instead of --node-network."
        }
        guard let container = daemonSet.container(Self.flannelContainer), !Self.usesNodeAddress(flannel: container) else {
            return cni
        }
        guard container.command?.first?.hasSuffix("flanneld") != false else {
            let advice = "flannel is started by a script. Make it pass \(Self.flannelFlag), with POD_IP from status.podIP."
            cni.warning = [cni.warning, advice].compactMap(\.self).joined(separator: " ")
            return cni
        }
        // flanneld takes the first --iface that matches.
        let isInCommand = container.command?.contains(where: Self.isInterfaceFlag) == true
        var words = (isInCommand ? container.command : container.args) ?? []
        words.insert(Self.flannelFlag, at: words.firstIndex(where: Self.isInterfaceFlag) ?? words.endIndex)
        let list = (try? JSONEncoder().encode(words)).map { String(decoding: $0, as: UTF8.self) } ?? "[]"
        let variable = #"{"name": "POD_IP", "value": null, "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}"#
        cni.setting = Self.setting(
            of: daemonSet, Self.flannelContainer, lines: ["env: POD_IP from status.podIP", "argument: \(Self.flannelFlag)"],
            fields: #""\#(isInCommand ? "command" : "args")": \#(list), "env": [\#(variable)]"#)
        return cni
    }

    /// Also for the one that is built into k3s, which takes its flags on each agent.
    static func flannel(backend: String?) -> CNI {
        let warning: String? =
            switch backend {
            case nil, "vxlan", "ipip": nil
            case let type? where type == "udp" || type.hasPrefix("wireguard"):
                "flannel's backend \(type) needs its UDP port (by default \(type == "udp" ? 8_285 : 51_820)) in allow_ports, "
                    + "on every controller and worker."
            case let type?:
                "flannel's backend \(type) has no overlay, so pods on workers will be out of reach. \(Self.alternative)"
            }
        return CNI(name: "flannel", warning: warning)
    }

    private static func isInterfaceFlag(_ word: String) -> Bool { word.prefix { $0 != "=" }.drop { $0 == "-" } == "iface" }

    private static func usesNodeAddress(flannel container: Workload.Container) -> Bool {
        let words = (container.command ?? []) + (container.args ?? [])
        let value = words.drop { !Self.isInterfaceFlag($0) }.joined(separator: " ").prefixMatch(of: /-+iface[= ]\$\((\w+)\)/)?.1
        let variable =
            words.contains(where: Self.isInterfaceFlag) ? value.flatMap { container[String($0)] } : container["FLANNELD_IFACE"]
        return ["status.podIP", "status.hostIP"].contains(variable?.valueFrom?.fieldRef?["fieldPath"] ?? "")
    }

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
        var cni = CNI(name: "Calico")
        if modes.contains(where: { $0.allSatisfy { ["never", "off", ""].contains($0?.lowercased() ?? "") } }) {
            cni.warning =
                "Calico has an IP pool without encapsulation, so its pods on workers will be out of reach. \(Self.alternative)"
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

    /// - Parameter configuration: the data of the ConfigMap `cilium-config`.
    static func cilium(configuration: [String: String]) -> CNI {
        let isNative = configuration["routing-mode"] == "native" || configuration["tunnel"] == "disabled"
        let warning = "Cilium's native routing has no overlay, so pods on workers will be out of reach. \(Self.alternative)"
        return CNI(name: "Cilium", warning: isNative ? warning : nil)
    }

    static let unknown = CNI(
        name: "unknown",
        warning:
            "The CNI is not flannel, Calico or Cilium. Pods on workers are reached only if it has an overlay, such as VXLAN, "
            + "that sends from each Node's InternalIP. If it has none, use --pod-network instead of --node-network.")

    static let missing = CNI(
        name: "none",
        warning: """
            The cluster has no CNI yet. Install one with an overlay, and with its setting:

              flannel  \(Self.flannelFlag), with POD_IP from status.podIP
              Calico   \(Self.calicoMethod.name)=\(Self.calicoMethod.value), or with its operator
                       nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}
              Cilium   none

            Or install it as it comes, and repeat this command before a worker joins.
            """)

    private static func setting(of daemonSet: Workload, _ container: String, lines: [String], fields: String) -> Setting {
        Setting(
            object: "daemonset/\(daemonSet.metadata.name)", namespace: daemonSet.metadata.namespace, lines: lines,
            patch: #"{"spec": {"template": {"spec": {"containers": [{"name": "\#(container)", \#(fields)}]}}}}"#)
    }
}
