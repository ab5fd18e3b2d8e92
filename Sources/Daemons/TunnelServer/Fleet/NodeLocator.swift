import Addresses
import AdminModel
import Kubernetes
import TunnelWire

/// Finds the machine that an operator means: by the name of its daemon or its Node, or by one of its addresses.
struct NodeLocator {
    enum Kind {
        case worker
        case server
        case nodeWithoutDaemon
    }

    struct Machine {
        /// The name of its daemon, if it has one.
        let name: String
        let kind: Kind
        /// The machine's InternalIP, or else its node address.
        let address: IPAddress?
    }

    let directory: ClusterDirectory
    let routing: ClusterMap
    let store: RecordStore

    /// A machine with both daemons has one name for them, which by itself means the worker.
    func locate(_ text: String, as role: NodeRow.Role?) -> Machine? {
        (role == .controller ? self.server(named: text, in: self.routing.nodes?.current ?? NodeTable()) : nil)
            ?? self.locate(text)
    }

    func locate(_ text: String) -> Machine? {
        let table: NodeTable = self.routing.nodes?.current ?? NodeTable()
        let address: IPAddress? = IPAddress(text)
        if let daemon = self.daemon(named: text, in: table) ?? address.flatMap({ self.daemon(at: $0, in: table) }) {
            return daemon
        }
        let node: Node? = self.routing.watcher?.withView { view in
            view.node(named: text) ?? view.nodes(withAddress: address.map(Host.address) ?? .name(text)).first
        }
        guard let node else {
            let peer = self.directory.otherServers.first { $0.member.addresses.contains { $0.host == text } }
            return peer.flatMap { self.daemon(named: $0.member.name, in: table) }
        }
        return self.daemon(named: node.name, in: table) ?? node.internalIPv4.flatMap { self.daemon(at: $0, in: table) }
            ?? Machine(name: node.name, kind: .nodeWithoutDaemon, address: node.internalIPv4 ?? node.internalIPv6)
    }

    /// - Parameter known: the names of all controllers and workers.
    func nodesWithoutDaemon(besides known: Set<String>) -> [Machine] {
        let names: [String] = self.routing.watcher?.withView { $0.nodes.objects.values.map(\.name) } ?? []
        return names.filter { !known.contains($0) }.compactMap(self.locate).filter { $0.kind == .nodeWithoutDaemon }
    }

    /// A server that is down is no longer in the table under its InternalIP, but its Node usually has its name.
    func address(ofServer name: ServerName) -> IPAddress? {
        let ofNode: IPAddress? = self.routing.watcher?.withView { $0.node(named: name)?.internalIPv4 }
        return ofNode ?? self.address(ofServer: name, in: self.routing.nodes?.current ?? NodeTable())
    }

    private func daemon(named name: String, in table: NodeTable) -> Machine? {
        if self.store.worker(name) != nil || self.directory.ownRecord(of: name) != nil
            || !self.directory.holders(of: name).isEmpty
        {
            return Machine(name: name, kind: .worker, address: table.workers[name]?.ip)
        }
        return self.server(named: name, in: table)
    }

    private func server(named name: String, in table: NodeTable) -> Machine? {
        guard name == self.directory.name || self.directory.otherServers.contains(where: { $0.member.name == name }) else {
            return nil
        }
        return Machine(name: name, kind: .server, address: self.address(ofServer: name, in: table))
    }

    private func address(ofServer name: ServerName, in table: NodeTable) -> IPAddress? {
        let addresses: [NodeAddress] = table.owners.filter { self.server(of: $0.value) == name }.keys.sorted()
        // The range has the node addresses, and the Node's InternalIP is outside it.
        let internalIP: NodeAddress? = addresses.first { address in
            table.assignment?.ranges.contains { $0.contains(address.ip) } == false
        }
        return (internalIP ?? addresses.first)?.ip
    }

    private func daemon(at address: IPAddress, in table: NodeTable) -> Machine? {
        guard let number = address.node ?? IPv6Address(address)?.worker, let owner = table.owners[number] else { return nil }
        if let name = table.worker(at: number) { return Machine(name: name, kind: .worker, address: number.ip) }
        return self.server(of: owner).map { Machine(name: $0, kind: .server, address: number.ip) }
    }

    private func server(of owner: NodeTable.Owner) -> ServerName? {
        if case .server(let name, _) = owner { name } else if owner == .own { self.directory.name } else { nil }
    }
}
