import Foundation
import Settings
import Testing
import Yams

@testable import KubernetesSetup

@Suite struct CNITests {
    private static let podIP = "{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}"

    private func daemonSet(_ container: String, owner: String = "") throws -> Workload {
        let metadata = "{name: ds, namespace: ns, ownerReferences: [\(owner)]}"
        return try YAMLDecoder().decode(
            Workload.self, from: "{metadata: \(metadata), spec: {template: {spec: {containers: [{\(container)}]}}}}")
    }

    private func flannel(_ fields: String, backend: String = #""Type": "vxlan""#) throws -> CNI {
        .flannel(try self.daemonSet("name: kube-flannel, \(fields)"), configuration: #"{"Backend": {\#(backend)}}"#)
    }

    private func calico(_ spec: String) throws -> CalicoObject {
        try YAMLDecoder().decode(CalicoObject.self, from: "spec: {\(spec)}")
    }

    /// It must be JSON, which YAML alone would not show.
    private func patch(_ cni: CNI) throws -> Node {
        let text = try #require(cni.setting).patch
        _ = try JSONSerialization.jsonObject(with: Data(text.utf8))
        return try #require(try Yams.compose(yaml: text.replacing("\\/", with: "/"))?["spec"])
    }

    private func container(patchedBy cni: CNI) throws -> Node? { try self.patch(cni)["template"]?["spec"]?["containers"]?[0] }

    @Test(arguments: [
        (
            "command: [flanneld, --ip-masq], env: [{name: FLANNELD_IFACE, valueFrom: {configMapKeyRef: {key: canal_iface}}}]",
            "args", ["--iface=$(POD_IP)"]
        ),
        ("args: [--iface-regex=e, --iface, eth1]", "args", ["--iface-regex=e", "--iface=$(POD_IP)", "--iface", "eth1"]),
        ("command: [flanneld, -iface=eth1], args: [--v=2]", "command", ["flanneld", "--iface=$(POD_IP)", "-iface=eth1"]),
    ])
    func flannelsFlagComesBeforeTheOperators(fields: String, list: String, expected: [String]) throws {
        let cni = try self.flannel(fields)
        let container = try self.container(patchedBy: cni)
        #expect(container?[list]?.array().compactMap(\.string) == expected)
        #expect(container?["env"]?[0]?["valueFrom"]?["fieldRef"]?["fieldPath"]?.string == "status.podIP")
        #expect(cni.setting?.object == "daemonset/ds" && cni.setting?.namespace == "ns" && cni.warnings.isEmpty)
    }

    @Test(arguments: [
        ("args: ['--iface=$(POD_IP)', --iface=eth1], env: [\(Self.podIP), {name: FLANNELD_IFACE}]", false),
        ("args: [--iface, '$(POD_IP)'], env: [\(Self.podIP), {name: FLANNELD_IFACE}]", false),
        ("env: [\(Self.podIP.replacing("POD_IP", with: "FLANNELD_IFACE"))]", false),
        ("args: [--iface=eth1, '--iface=$(POD_IP)'], env: [\(Self.podIP)]", true),
        ("args: ['--iface=$(POD_IP)']", true),
    ])
    func flannelIsChangedOnlyIfItUsesAnotherAddress(fields: String, isChanged: Bool) throws {
        #expect(try (self.flannel(fields).setting != nil) == isChanged)
    }

    /// The second is what version 0.3.0 has set.
    @Test(arguments: ["args: [--ip-masq]", "args: ['--iface=$(POD_IP)'], env: [\(Self.podIP)]"])
    func flannelGetsAVariableThatOutlastsItsManifest(fields: String) throws {
        let container = try #require(try self.container(patchedBy: self.flannel(fields)))
        #expect(container["args"] == nil)
        #expect(container["env"]?[0]?["name"]?.string == "FLANNELD_IFACE")
        #expect(container["env"]?[0]?["valueFrom"]?["fieldRef"]?["fieldPath"]?.string == "status.podIP")
    }

    @Test func dualStackFlannelGetsNoAddress() throws {
        func cni(_ fields: String) throws -> CNI {
            .flannel(try self.daemonSet("name: kube-flannel, \(fields)"), configuration: #"{"EnableIPv6": true}"#)
        }
        let variables = try #require(try self.container(patchedBy: cni("args: []"))?["env"]).array()
        #expect(variables.compactMap { $0["name"]?.string } == ["POD_IP", "FLANNELD_IFACE", "FLANNELD_IFACE_REGEX"])
        #expect(variables[1]["value"]?.string == "gotunnel0")
        let arguments = try self.container(patchedBy: cni("args: ['--iface=$(POD_IP)']"))?["args"]?.array().compactMap(\.string)
        #expect(arguments == ["--iface=gotunnel0", "--iface-regex=^$(POD_IP)$|:"])
        let done = "env: [{name: FLANNELD_IFACE, value: gotunnel0}, {name: FLANNELD_IFACE_REGEX, value: '^$(POD_IP)$|:'}]"
        #expect(try cni(done).setting == nil)
    }

    @Test func dualStackCalicoGetsItsSettingForBothFamilies() throws {
        let variables = "{name: IP6, value: autodetect}, {name: IP_AUTODETECTION_METHOD, value: kubernetes-internal-ip}"
        let pools = try ["cidr: 10.244.0.0/16, vxlanMode: Always", "cidr: 'fd00:244::/56'"].map(self.calico)
        let manifest = CNI.calico(try self.daemonSet("name: calico-node, env: [\(variables)]"), installation: nil, pools: pools)
        #expect(
            try self.container(patchedBy: manifest)?["env"]?.array().map { $0["name"]?.string } == ["IP6_AUTODETECTION_METHOD"])
        #expect(manifest.warnings.count == 1 && manifest.warnings[0].contains("IPv6 pool without encapsulation"))
        let operated = CNI.calico(
            try self.daemonSet("name: calico-node", owner: "{kind: Installation, name: default}"),
            installation: try self.calico("calicoNetwork: {ipPools: [{cidr: 'fd00:244::/56'}]}"), pools: pools)
        for key in ["nodeAddressAutodetectionV4", "nodeAddressAutodetectionV6"] {
            #expect(try self.patch(operated)["calicoNetwork"]?[key]?["kubernetes"]?.string == "NodeInternalIP")
        }
    }

    @Test(arguments: ["ipv4", "ipv6"]) func ciliumNeedsIPv6InternalIPsOnlyForAnIPv6Underlay(underlay: String) throws {
        let node = try YAMLDecoder().decode(
            KubernetesObject.self, from: "{metadata: {name: c1}, spec: {podCIDRs: [10.244.0.0/24, 'fd00:244::/64']}}")
        let cni = CNI.cilium(configuration: ["enable-ipv6": "true", "underlay-protocol": underlay])
        let review = ClusterReview(nodes: [node], cni: cni, nodeCIDR: NodeNetworkSettings.defaultCIDR)
        #expect(review.warnings.contains { $0.contains("no IPv6 InternalIP: c1") } == (underlay == "ipv6"))
    }

    @Test(arguments: [
        ("enable-ipsec", "true", "ESP"), ("enable-wireguard", "true", "[51871]"), ("tunnel-port", "8473", "[8473]"),
        ("bpf-lb-acceleration", "native", "best-effort"),
    ])
    func ciliumsOptionsGetAWarning(key: String, value: String, words: String) {
        #expect(CNI.cilium(configuration: [key: value]).allWarnings.first?.contains(words) == true)
    }

    @Test func ciliumsMTUGetsAWarningUnlessItIsSet() {
        #expect(CNI.cilium(configuration: [:], uplinkMTU: 9_000).warnings.first?.contains("from 9000 to the 1500") == true)
        #expect(CNI.cilium(configuration: ["mtu": "1500"], uplinkMTU: 9_000).warnings.isEmpty)
    }

    @Test(arguments: [
        ("--run-router=true", "IPIP"), ("--enable-overlay=false", "out of reach"), ("--overlay-encap=fou", "[5555]"),
    ])
    func kubeRouterNeedsNoSetting(argument: String, words: String) throws {
        let cni = CNI.kubeRouter(try self.daemonSet("name: kube-router, args: ['\(argument)']"))
        #expect(cni.setting == nil)
        #expect(cni.allWarnings.count == 1)
        #expect(cni.allWarnings.first?.contains(words) == true)
    }

    @Test(arguments: [
        ("", "wireguardEnabled: true", [51_820]), ("", "wireguardEnabled: true, wireguardListeningPort: 7000", [7_000]),
        ("", "wireguardEnabledV6: true", [51_821]), ("", "vxlanPort: 4790", [4_790]), ("", "vxlanPort: 4789", []),
        ("{name: FELIX_WIREGUARDENABLED, value: 'true'}", "", [51_820]),
        ("{name: FELIX_WIREGUARDENABLED, value: 'false'}", "wireguardEnabled: true", []),
    ])
    func calicosPortsAreRead(variable: String, felix: String, ports: [Int]) throws {
        var cni = CNI(name: "Calico")
        cni.checkCalicosPorts(try self.daemonSet("name: calico-node, env: [\(variable)]"), felix: [try self.calico(felix)])
        #expect(cni.neededPorts.flatMap(\.ports) == ports)
    }

    @Test func calicosPoolForLoadBalancersIsNoneOfPods() throws {
        let pools = try ["cidr: 10.42.0.0/16, vxlanMode: Always", "cidr: 192.0.2.0/28, allowedUses: [LoadBalancer]"].map(
            self.calico)
        let cni = CNI.calico(try self.daemonSet("name: calico-node"), installation: nil, pools: pools)
        #expect(cni.hasOverlay && cni.warnings.isEmpty)
        #expect(cni.pools.map(\.description) == ["10.42.0.0/16"])
    }

    @Test func flannelBehindAScriptIsLeftAlone() throws {
        let cni = try self.flannel("command: [sh, -c, flanneld --iface=eth1]")
        #expect(cni.setting == nil && cni.warnings.first?.contains("--iface=$(POD_IP)") == true)
    }

    @Test(arguments: [
        (#""Type": "host-gw""#, "--pod-network"), (#""Type": "vxlan", "DirectRouting": true"#, "--pod-network"),
        (#""Type": "wireguard""#, "allow_ports: [51820]"), (#""Type": "vxlan", "Port": 8473"#, "allow_ports: [8473]"),
        (#""type": "vxlan", "Directrouting": true"#, "--pod-network"),
        (#""Type": "wireguard", "ListenPort": 51900"#, "allow_ports: [51900]"),
    ])
    func flannelsOtherBackendsGetAWarning(backend: String, words: String) throws {
        #expect(try self.flannel("args: []", backend: backend).allWarnings.first?.contains(words) == true)
    }

    @Test func flannelsWireGuardHasASecondPortForIPv6() {
        #expect(CNI.flannel(backend: .init(type: "wireguard"), hasIPv6: true).neededPorts.flatMap(\.ports) == [51_820, 51_821])
    }

    @Test func calicosManifestGetsTheVariable() throws {
        let method = { (value: String) in "name: calico-node, env: [{name: IP_AUTODETECTION_METHOD, value: \(value)}]" }
        let cni = CNI.calico(try self.daemonSet(method("first-found")), installation: nil, pools: [])
        #expect(try self.container(patchedBy: cni)?["env"]?[0]?["value"]?.string == "kubernetes-internal-ip")
        #expect(cni.setting?.lines.first?.hasSuffix("instead of first-found") == true)
        #expect(
            CNI.calico(try self.daemonSet(method("kubernetes-internal-ip")), installation: nil, pools: []).setting == nil)
    }

    @Test func calicosOperatorGetsOneMethod() throws {
        let daemonSet = try self.daemonSet("name: calico-node", owner: "{kind: Installation, name: default}")
        func cni(_ method: String) throws -> CNI {
            .calico(
                daemonSet, installation: try self.calico("calicoNetwork: {nodeAddressAutodetectionV4: {\(method)}}"), pools: [])
        }
        let methods = try self.patch(cni("firstFound: true"))["calicoNetwork"]?["nodeAddressAutodetectionV4"]
        #expect(methods?["kubernetes"]?.string == "NodeInternalIP" && methods?["firstFound"]?.null != nil)
        #expect(try cni("firstFound: true").setting?.object == "installation.operator.tigera.io/default")
        #expect(try cni("kubernetes: NodeInternalIP").setting == nil)
    }

    @Test(arguments: [
        (["cidr: 10.0.0.0/16, ipipMode: Never, vxlanMode: CrossSubnet"], false),
        (["cidr: 10.0.0.0/16, ipipMode: Always", "cidr: 'fd00::/48'", "cidr: 10.1.0.0/16, disabled: true"], false),
        (["cidr: 10.0.0.0/16, ipipMode: Always", "cidr: 10.1.0.0/16, ipipMode: Never"], true),
        ([], true),
    ])
    func calicosPoolsDecideOnTheOverlayBeforeItsDefaults(pools: [String], warns: Bool) throws {
        let daemonSet = try self.daemonSet("name: calico-node, env: [{name: CALICO_IPV4POOL_IPIP, value: Never}]")
        let cni = CNI.calico(daemonSet, installation: nil, pools: try pools.map(self.calico))
        #expect((cni.warnings.first?.contains("--pod-network") == true) == warns && cni.setting != nil)
    }

    @Test(arguments: [("ipipMode: Always", 1), ("ipipMode: CrossSubnet", 1), ("ipipMode: Never, vxlanMode: Always", 0)])
    func ipipIsSaidToBeSlower(modes: String, notes: Int) throws {
        let pool = try self.calico("cidr: 10.0.0.0/16, \(modes)")
        let cni = CNI.calico(try self.daemonSet("name: calico-node"), installation: nil, pools: [pool])
        #expect(cni.warnings.count { $0.contains("VXLAN is several times faster") } == notes)
        #expect(cni.hasOverlay)
        #expect(try self.flannel("args: []", backend: #""Type": "ipip""#).warnings.first?.contains("times faster") == true)
    }

    @Test func ciliumNeedsOnlyItsTunnel() {
        #expect(CNI.cilium(configuration: ["routing-mode": "tunnel"]) == CNI(name: "Cilium", needsIPv6Nodes: false))
        for configuration in [["routing-mode": "native"], ["tunnel": "disabled"]] {
            #expect(CNI.cilium(configuration: configuration).warnings.first?.hasSuffix("routingMode to tunnel.") == true)
        }
    }
}

extension CNI {
    /// As `init` shows them in a new cluster.
    fileprivate var allWarnings: [String] { self.warnings + self.neededPorts.compactMap { $0.hazard(admitted: [])?.warning } }
}
