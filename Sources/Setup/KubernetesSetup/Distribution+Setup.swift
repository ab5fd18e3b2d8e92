import Addresses
import Provisioning
import Settings

extension Distribution {
    /// Returns the one whose program or Node this machine has, unless it has kubeadm's kubelet.
    static func installed(on machine: Machine) -> Distribution? {
        guard !machine.hasFile("/etc/kubernetes/kubelet.conf") else { return nil }
        if let joined = Self.allCases.first(where: { machine.hasFile($0.kubeletKubeconfig) }) { return joined }
        guard !machine.hasProgram("kubeadm") else { return nil }
        return Self.allCases.first { $0.isPresent(on: machine) }
    }

    func isPresent(on machine: Machine) -> Bool {
        [self.kubeletKubeconfig, "/usr/local/bin/\(self)", "/snap/bin/\(self)"].contains(where: machine.hasFile)
    }

    var adminKubeconfig: String? { self.hasAgentTunnels ? "/etc/rancher/\(self)/\(self).yaml" : nil }

    /// What its agents dial on a controller besides the apiserver: RKE2's supervisor, k0s's konnectivity server, and the
    /// cluster agent of MicroK8s.
    var controllerPorts: [String] {
        switch self {
        case .rke2: ["9345"]
        case .k0s: ["8132"]
        case .microk8s: ["25000"]
        case .k3s: []
        }
    }

    /// The file exists once the machine is a Node.
    var kubeletKubeconfig: String {
        switch self {
        case .k3s, .rke2: "/var/lib/rancher/\(self)/agent/kubelet.kubeconfig"
        case .k0s: "/var/lib/k0s/kubelet.conf"
        case .microk8s: "/var/snap/microk8s/current/credentials/kubelet.config"
        }
    }

    /// Nil if it is not installed. sudo's `PATH` may lack the directory.
    func kubectl(on machine: Machine) -> [String]? {
        guard self != .rke2 else { return ["/var/lib/rancher/rke2/bin/kubectl"].first(where: machine.hasFile).map { [$0] } }
        if machine.hasProgram(self.rawValue) { return [self.rawValue, "kubectl"] }
        return ["/usr/local/bin/\(self)", "/snap/bin/\(self)"].first(where: machine.hasFile).map { [$0, "kubectl"] }
    }

    /// Returns how to make a worker a Node of this distribution.
    func joinAdvice(name: String, address: NodeIP, apiserver: HostPort?) -> String {
        let host: String = apiserver.map { "\($0.host)" } ?? "CONTROLLER"
        let start = "Its node address is \(address). To make it a node, "
        switch self {
        case .k3s:
            return start
                + "install or start the agent as usual, but without --node-ip, --node-name and --flannel-iface:"
                + "\n\n  k3s agent --server https://\(host):\(apiserver?.port ?? 6_443) --token TOKEN"
        case .rke2:
            return start + "install or start the agent as usual, but without --node-ip and --node-name:"
                + "\n\n  rke2 agent --server https://\(host):9345 --token TOKEN"
        case .k0s:
            return start + "run:\n\n  k0s worker --kubelet-extra-args='--node-ip=\(address) --hostname-override=\(name)' TOKEN"
        case .microk8s:
            return start + "run microk8s join --worker, which overwrites the kubelet's arguments.\n"
                + "Only then set --node-ip=\(address) and --hostname-override=\(name) in /var/snap/microk8s/current/args/kubelet, "
                + "and restart MicroK8s."
        }
    }

    /// Returns the same for a cluster whose distribution is unknown.
    static func agentCommands(name: String, address: NodeIP, apiserver: HostPort?) -> String {
        let host: String = apiserver.map { "\($0.host)" } ?? "CONTROLLER"
        return """
            Its node address is \(address), which its kubelet must use. kubeadm is not installed here. Install it, repeat this \
            command and run kubeadm join --node-name \(name); or start the agent of k3s, RKE2 or k0s, with that distribution's TOKEN:

              k3s agent --node-ip \(address) --flannel-iface \(NodeNetworkSettings.interface) --node-name \(name) \
            --server https://\(host):\(apiserver?.port ?? 6_443) --token TOKEN
              rke2 agent --node-ip \(address) --node-name \(name) --server https://\(host):9345 --token TOKEN
              k0s worker --kubelet-extra-args='--node-ip=\(address) --hostname-override=\(name)' TOKEN
            """
    }
}
