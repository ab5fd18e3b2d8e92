import Addresses
import AdminClient
import AdminModel
import Glibc
import Kubernetes
import Netlink
import NodeNetwork
import Provisioning
import Settings

/// Asks the daemon for its node network, and looks at what the kubelet and the CNI have made of it.
struct NodeNetworkProbe {
    var daemon: DaemonFacts
    var stateDirectory: String
    var timeout: Duration
    var scope: NodeScope

    func facts() async -> NodeNetworkFacts {
        var facts = NodeNetworkFacts(hasTUN: access(TUN.path, F_OK) == 0)
        guard let status = self.daemon.status else {
            facts.absence = self.daemon.absence
            return facts
        }
        do {
            let network: NodeNetworkStatus = try status.nodeNetwork()
            if self.daemon.role == .server {
                let admin = AdminClient(socket: self.daemon.socket, timeout: self.timeout)
                facts.others = try await admin.nodeNetworkOverview().addresses
            }
            facts.network = network
        } catch {
            facts.absence = "\(error)"
        }
        do {
            for interface in try Interface.all() {
                facts.overlays[interface.name] = interface.vxlanSource
                if interface.value(of: .forwarding) == 0 { facts.unforwarded.insert(interface.name) }
            }
            facts.hiddenRouters = try Self.hiddenRouters()
        } catch {
            facts.kernelFailure = "\(error)"
        }
        facts.isK3s = access("/var/lib/rancher/k3s/agent", F_OK) == 0
        guard self.daemon.role == .client else {
            facts.internalIP =
                NodeAssignmentFile(directory: self.stateDirectory).load(as: .server)?.assignment.controller?.internalIP
            return facts
        }
        facts.kubelet = RunningKubelet.find()
        let uncarried = Set<String>(facts.network.problems.filter { $0.kind == .notCarried }.map(\.subject))
        let nodes: [IPAddress] = facts.network.nodes.filter { !uncarried.contains($0) }.compactMap { IPAddress($0) }
        let tried = Array(nodes.prefix(self.scope.isComplete ? .max : NodeScope.limit))
        facts.triedNodes = tried.count
        for (node, failure) in await tried.concurrentMap(width: 64, { ($0, await self.failure(toReach: $0)) }) {
            facts.silentNodes["\(node)"] = failure
        }
        return facts
    }

    /// Nil if it answers in either way: a firewall may drop one of them.
    private func failure(toReach node: IPAddress) async -> String? {
        let probe = PathProbe(timeout: self.timeout)
        async let echo: NodeHealth.Echo = probe.echo(node)
        guard let kubelet = HostPort(host: .address(node), port: Node.defaultKubeletPort),
            let failure = await probe.connect(to: kubelet, from: nil).failure
        else { return nil }
        switch await echo {
        case .answered, .onlySmall: return nil
        case .failed, .untried: return failure
        }
    }

    /// A CNI's route to another Node's pods can be more specific than that to the LAN.
    private static func hiddenRouters() throws -> [HiddenRouter] {
        let interfaces: [Interface] = try Interface.all()
        let defaults: [Route] = try Route.all(in: Route.mainTable, .ipv4) { $0.destination.length == 0 && $0.gateways.count == 1 }
        return try defaults.compactMap { route in
            guard let found = try Route.lookUp(route.gateways[0], showsEntry: true), found.destination.length > 1,
                !defaults.contains(where: { $0.interface == found.interface }),
                let interface = interfaces.first(where: { $0.index == found.interface })
            else { return nil }
            return HiddenRouter(address: route.gateways[0], route: found.destination, interface: interface.name)
        }
    }
}
