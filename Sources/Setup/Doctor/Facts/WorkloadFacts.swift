import Addresses
import Provisioning
import Settings

/// What a pod on this Node can reach.
struct WorkloadFacts: Sendable {
    struct Attempt: Sendable {
        var target: HostPort
        /// Nil if it has answered.
        var failure: String?
        /// Whether the connection was refused. A firewall rule on the way may have done that, as well as the target.
        var isRefused: Bool = false
    }

    var address: IPAddress
    var apiserver: Attempt
    /// Nil if it was not tried.
    var dns: Attempt?
    /// A pod on the other side of the tunnel; nil if none is known.
    var remote: Attempt?
    /// The addresses of pods on other Nodes that have come up.
    var otherPods: [IPAddress] = []
    var pod: PodNamespace?

    var failures: Int { [self.apiserver, self.dns, self.remote].count { $0?.failure != nil } }
}

/// The other software on a machine that can be in the way of pods.
struct NeighbourFacts: Sendable {
    struct Firewall: Sendable {
        var name: String
        /// Whether it has gotunnel's rules.
        var isPrepared: Bool
        /// The operator may admit those by another rule, such as `ufw allow from CONTROLLER`.
        var lacksOnlyPorts: Bool = false
    }

    /// The active ones of ufw and firewalld.
    var firewalls: [Firewall] = []
    /// What blocks the daemon's traffic, apart from those of them that are not prepared.
    var blocks: [PlainFirewall.Block] = []
    /// What blocks a controller's mapped ports.
    var closedPorts: [PlainFirewall.Block] = []
    /// The traffic that could not be judged, because this user may not read the kernel's rules.
    var unreadable: [FirewallRule] = []
    var isRoot: Bool = false
    /// Other programs' routing rules that collide with gotunnel's.
    var conflictingRules: [String] = []
    var isForwarding = true
    /// The name of the first CNI configuration file, which is the one in use.
    var cni: String?
}
