import Addresses
import Settings
import TunnelWire

/// A machine's place in the node network. It is stored, so that the device has its address at boot, before the kubelet starts.
package struct NodeAssignment: Sendable, Equatable {
    package var address: IPAddress
    /// Where the workers' addresses are.
    package var ranges: [CIDR]
    /// The addresses of the servers and apiservers, and the InternalIPs of the untunnelled Nodes. Sorted.
    package var hosts: [IPAddress]
    /// The addresses in `hosts` at which a server has been seen.
    package var controllers: [IPAddress] = []
    /// By the address that a Node's overlay announces in its place, the Node's InternalIP or node address.
    package var announced: [IPAddress: IPAddress] = [:]
    /// On a server: its Node's InternalIP, which its own packets carry.
    package var internalIP: IPAddress?
    /// On a server or an ordinary Node: the InternalIPs of the other controllers, in the order in which they should stand in for it.
    package var fallbacks: [IPAddress] = []
    /// On a server: the other addresses at which its apiserver is an endpoint. Behind a one-to-one NAT, no interface has them.
    package var aliases: [IPAddress] = []
    /// On a server: whether it dials every other server at a private address, which shows that they share a network. Not stored.
    package var dialsPeersPrivately: Bool = false
    /// `allow_ports` of the cluster settings.
    package var clusterPorts: [PortRange] = []
    /// On a worker: what each host admits besides.
    package var hostPorts: [IPAddress: Set<PortRange>] = [:]
    /// `pod_ports` of the cluster settings.
    package var opensPodPorts: Bool = false
    /// The part of `ranges` that has workers; empty if no server says.
    package var usedRanges: [CIDR] = []
    /// On a worker: the CNI's address pools. Not stored.
    package var podRanges: [CIDR] = []
    /// `lan_hosts` of the cluster settings.
    package var lanHosts: [LANHost] = []
    /// On a worker: the server through which it reaches those. That one's conntrack knows its open connections.
    package var gateway: String?
    /// On a worker: the last default route that has carried a link to a private address. `NodeDevice` fills it in.
    var provenDefaultRoute: DefaultRouteEntry?
    /// On a dialled worker: `NodeInput.Links.callers`, for the next process. `NodeDevice` fills it in.
    package internal(set) var callers: Set<IPAddress> = []
    /// Whether the pods have IPv6 addresses too.
    package var isDualStack: Bool = false
    /// This maps each host to its IPv6 InternalIP.
    package var ipv6Hosts: [IPAddress: IPAddress] = [:]

    /// Whether the address is a host's. On a client, that makes the machine an ordinary Node, and the address its InternalIP.
    package var isHost: Bool { self.hosts.contains(self.address) }

    package init(address: IPAddress, ranges: [CIDR], hosts: [IPAddress]) {
        self.address = address
        self.ranges = ranges
        self.hosts = hosts
    }

    /// The same place in IPv6; nil unless the cluster is dual stack, and for a host without an IPv6 InternalIP.
    ///
    /// Only a worker's device gets an IPv6 address. flanneld would choose the device of a controller that had one.
    package var ipv6: NodeAssignment? {
        let own: IPAddress? = self.isHost ? self.ipv6Hosts[self.internalIP ?? self.address] : self.address.node?.uniqueLocal.ip
        guard self.isDualStack, let own else { return nil }
        var ipv6 = NodeAssignment(
            address: own, ranges: [IPv6Address.workers], hosts: self.hosts.compactMap { self.ipv6Hosts[$0] })
        ipv6.fallbacks = self.fallbacks.compactMap { self.ipv6Hosts[$0] }
        ipv6.controllers = self.controllers.compactMap { self.ipv6Hosts[$0] }
        ipv6.dialsPeersPrivately = self.dialsPeersPrivately
        ipv6.clusterPorts = self.clusterPorts
        ipv6.opensPodPorts = self.opensPodPorts
        for (host, address) in self.ipv6Hosts { ipv6.hostPorts[address] = self.hostPorts[host] }
        return ipv6
    }
}
