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

    private static let hostLimit = 3

    func facts() async -> NodeNetworkFacts {
        var facts = NodeNetworkFacts(hasTUN: access(TUN.path, F_OK) == 0)
        guard self.daemon.status != nil else {
            facts.absence = self.daemon.absence
            return facts
        }
        do {
            facts.routes = try await AdminClient(socket: self.daemon.socket, timeout: self.timeout).routes().filter {
                $0.kind == .nodeNetwork
            }
        } catch {
            facts.absence = "\(error)"
        }
        for interface in (try? Interface.all()) ?? [] { facts.overlays[interface.name] = interface.vxlanSource }
        guard self.daemon.role == .client else {
            facts.internalIP = NodeAssignmentFile(directory: self.stateDirectory).load()?.internalIP
            return facts
        }
        facts.kubelet = RunningKubelet.find()
        let probe = TLSProbe(timeout: self.timeout)
        let targets = facts.routes.filter { $0.via == "tunnel" && $0.state == .ok }
            .compactMap { HostPort("\($0.destination):\(Node.defaultKubeletPort)") }.prefix(Self.hostLimit)
        facts.hosts = Dictionary(await Array(targets).concurrentMap { ("\($0)", await probe.handshake(with: $0)) }) { $1 }
        return facts
    }
}
