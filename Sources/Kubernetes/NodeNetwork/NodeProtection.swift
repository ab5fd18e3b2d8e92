import Addresses
import Netlink
import Settings

/// Closes the ways of the node network from its stored state, for a machine whose daemon has not run since it booted. What belongs
/// in the tunnel is then dropped, and no stranger enters, as after a crash.
package enum NodeProtection {
    /// Does nothing if the machine has no place in a node network, or a daemon has the device. Rules that exist stay. Blocks.
    package static func install(
        role: Role, stateDirectory: String, _ settings: NodeNetworkSettings = .init(), intercept: InterceptSettings = .init(),
        podCIDRs: [CIDR] = []
    ) throws(KernelError) {
        guard let stored = NodeAssignmentFile(directory: stateDirectory).load(as: role) else { return }
        guard try !(Interface.named(NodeNetworkSettings.interface)?.hasCarrier ?? false) else { return }
        if try !Nftables.hasRules(in: NodeRules.table, chain: NodeRules.guardChain) {
            var reconciler = NodeReconciler()
            try reconciler.protect(
                NodeInput(
                    assignment: stored.assignment, learned: stored.learned, intercept: intercept, ownPorts: settings.allowedPorts,
                    statedPodCIDRs: podCIDRs, statedRoles: settings.interfaceRoles))
        }
        // A daemon that has crashed leaves its filters. An earlier version, to which the operator may now return, would keep them.
        if NodeKernel.isAbandoned { try ShortcutKernel.replaceFilters(with: []) }
    }
}
