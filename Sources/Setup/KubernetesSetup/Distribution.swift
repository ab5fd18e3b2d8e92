import Addresses
import Provisioning
import Settings

/// The Kubernetes distributions that are set up without kubeadm.
enum Distribution: String, CaseIterable {
    case k3s, rke2, k0s, microk8s

    /// - Parameter signs: versions such as `v1.34.1+rke2r1`, and the path of a kubeconfig; the most reliable first.
    init?(signs: [String]) {
        let found = signs.lazy.compactMap { sign in Self.allCases.first { sign.contains("+\($0)") || sign.contains("/\($0)/") } }
        guard let first = found.first else { return nil }
        self = first
    }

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

    /// It exists once the machine is a Node.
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

    /// How to make a worker a Node.
    static func agentCommands(name: String, address: NodeIP, apiserver: HostPort?) -> String {
        let host: String = apiserver.map { "\($0.host)" } ?? "CONTROLLER"
        return """
            Its node address is \(address), which its kubelet must use. kubeadm is not installed here. Install it, repeat this
            command and run kubeadm join; or start the agent of k3s, RKE2 or k0s, with that distribution's TOKEN:

              k3s agent --node-ip \(address) --flannel-iface \(NodeNetworkSettings.interface) --node-name \(name) \
            --server https://\(host):\(apiserver?.port ?? 6_443) --token TOKEN
              rke2 agent --node-ip \(address) --node-name \(name) --server https://\(host):9345 --token TOKEN
              k0s worker --kubelet-extra-args='--node-ip=\(address) --hostname-override=\(name)' TOKEN
            """
    }
}
