import Settings

/// The machine that is being set up, and where the systemd units expect a daemon's files on it.
package struct Machine: Sendable {
    /// The absolute directory that stands for `/`, without a trailing slash; empty for the real root.
    package let root: String
    package let hostName: String
    /// Whether systemd runs and has the daemon's unit. Otherwise the operator starts and stops the daemon.
    package let usesSystemd: Bool

    package init(root: String = "", hostName: String, usesSystemd: Bool) {
        self.root = root
        self.hostName = hostName
        self.usesSystemd = usesSystemd
    }

    /// An absolute path such as `/etc/hosts`, under the root.
    package func path(_ absolute: String) -> String { root + absolute }

    /// Where kubeadm keeps it.
    package static let apiserverManifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"

    package var configurationDirectory: String { path(PackageLayout.directory) }
    package var secretsDirectory: String { "\(configurationDirectory)/secrets" }

    package func configuration(of role: Role) -> String { "\(configurationDirectory)/\(role.rawValue).yaml" }
    package func secret(_ name: String) -> String { "\(secretsDirectory)/\(name)" }
    package func stateDirectory(of role: Role) -> String { path("/var/lib/gotunnel/\(role.rawValue)") }
    package func adminSocket(of role: Role) -> String { path("/run/gotunnel/\(role.rawValue).sock") }
}

extension Role {
    /// The name of the daemon's program and of its service.
    package var daemon: String { "gotunnel-\(rawValue)" }
}
