import Addresses
import Provisioning
import Settings
import Support

/// What gotunnel's file in an agent's `config.yaml.d` has to say. Pure.
///
/// The file has a key only if the agent's settings are wrong without it. If they are wrong with it too, that is a conflict.
struct AgentPlan {
    static let header: String = "# Written by gotunnelctl join, and removed by gotunnelctl leave.\n"
    static let fileName: String = "90-gotunnel.yaml"

    /// Nil if no file is needed.
    private(set) var text: String?
    /// What the agent then starts with.
    private(set) var result: AgentConfiguration
    private(set) var warnings: [String] = []
    private let path: String
    private let unit: String

    /// - Parameters:
    ///   - current: with the file that an earlier run has written.
    ///   - isNode: whether the agent has registered a Node. Under another name, that would become a new one.
    init(
        _ current: AgentConfiguration, of unit: String, address: NodeIP, worker: String, isNode: Bool,
        marks: NodeMarks = NodeMarks()
    ) throws(SetupError) {
        self.unit = unit
        self.path = "\(current.directory)/\(Self.fileName)"
        self.result = try current.with(nil, at: self.path)
        let ownersName: PlacedValue? = self.result.nodeName
        try self.refuseVPN()
        try self.setAddress(address)
        self.warnings += self.sideEffects(address)
        if current.distribution == .k3s { try self.setInterface() }
        // A name that gotunnel has written follows the worker's, so that a clone does not take the original's Node.
        let nodesName: String? = current.nodeName?.path == self.path ? worker : ownersName?.value
        let name: String? = isNode ? nodesName : ownersName?.value ?? worker
        if let name { try self.ensure("node-name: \"\(name)\"") { $0.nodeName?.value == name } }
        try self.add(marks)
        guard let ownersName, ownersName.value != worker else { return }
        let setting = "\(ownersName.path) has the node-name \(PrintableText.clean(ownersName.value, limit: 80))"
        self.warnings.append(
            name == worker
                ? "\(setting), but the Node has registered as \(worker), so \(self.path) keeps that name."
                : "\(setting), which stays, but this worker is \(worker). Packets pass, but gotunnelctl will not know the two for "
                    + "one machine. To avoid that, remove the node-name, or join with an invitation for that name and --name.")
    }

    /// Returns whether the settings are right, with the line if that is what it takes.
    @discardableResult
    private mutating func ensure(_ line: String, isRight: (AgentConfiguration) -> Bool) throws(SetupError) -> Bool {
        if isRight(self.result) { return true }
        let (text, tried): (String, AgentConfiguration) = try self.adding(line)
        guard isRight(tried) else { return false }
        self.text = text
        self.result = tried
        return true
    }

    private func adding(_ line: String) throws(SetupError) -> (String, AgentConfiguration) {
        let text: String = (self.text ?? Self.header) + line + "\n"
        return (text, try self.result.with(text, at: self.path))
    }

    /// The plus keeps the agent's own.
    private mutating func add(_ marks: NodeMarks) throws(SetupError) {
        let ownTaints: [String] = self.result.taints.map(NodeMarks.identity)
        let labels: [String] = marks.labels.filter { !self.result.labels.contains($0) }
        let taints: [String] = marks.taints.filter { !ownTaints.contains(NodeMarks.identity(ofTaint: $0)) }
        let lists: [(key: String, added: [String], all: (AgentConfiguration) -> [String])] = [
            ("node-label", labels, \.labels), ("node-taint", taints, \.taints),
        ]
        for (key, added, all) in lists {
            let line: String = "\(key)+: [\(added.map { "\"\($0)\"" }.joined(separator: ", "))]"
            if try self.ensure(line, isRight: { added.allSatisfy(all($0).contains) }) { continue }
            self.warnings.append(
                "A file after \(self.path) replaces \(key), so the Node lacks \(added.joined(separator: " and ")). Write \(key)+ "
                    + "there, and repeat this command.")
        }
        guard !taints.isEmpty, let own = self.result.kubeletTaints else { return }
        self.warnings.append(
            "\(own.path) sets the kubelet-arg register-with-taints, so the Node lacks \(taints.joined(separator: " and ")). Use "
                + "node-taint there instead.")
    }

    private func refuseVPN() throws(SetupError) {
        guard let (key, setting) = self.result.vpn else { return }
        throw SetupError(
            .configuration,
            "\(setting.path) sets \(key), with which the k3s agent takes the VPN's address and interface in place of its node "
                + "address; \(self.removal(of: setting))")
    }

    /// About the options that leave the Node its node address, but may keep others from using it.
    private func sideEffects(_ address: NodeIP) -> [String] {
        func isOther(_ given: PlacedValue) -> Bool {
            ![address.ipv4, address.ipv6].contains(IPAddress(given.value) ?? .loopback)
        }
        func sets(_ key: String, _ given: PlacedValue) -> String {
            "\(given.path) sets \(key) to \(PrintableText.clean(given.value, limit: 80))"
        }
        var warnings: [String] = []
        if self.result.distribution == .k3s, let external = self.result.externalIPs.first(where: isOther) {
            warnings.append(
                "\(sets("node-external-ip", external)). If the k3s server has flannel-external-ip, flannel announces that address, "
                    + "and metrics-server dials the kubelet there, outside the tunnel. Then \(self.removal(of: external)). "
                    + "If the Node exists, first run \(K3sAnnotations.removal(from: "NAME", withExternalIP: true)).")
        }
        if let (key, listener) = self.result.kubeletListener, isOther(listener) {
            warnings.append(
                "\(sets(key, listener)), so the kubelet does not listen at its node address, where metrics-server and others "
                    + "dial it. To mend that, \(self.removal(of: listener)).")
        }
        if let option = self.result.nodeID {
            warnings.append(
                "\(option.path) sets with-node-id, so the Node's name is not this worker's. Packets pass, but gotunnelctl will not "
                    + "know the two for one machine.")
        }
        return warnings
    }

    private mutating func setAddress(_ address: NodeIP) throws(SetupError) {
        let kubelets: [PlacedValue] = self.result.kubeletNodeIPs
        if let first = kubelets.first, !address.ipv4Only.isGiven(by: kubelets) {
            throw self.conflict(first, "the kubelet-arg node-ip", "its node address")
        }
        let line = "node-ip: \"\(address)\""
        if try self.ensure(line, isRight: { address.isGiven(by: $0.nodeIPs) }) { return }
        let inTheWay: PlacedValue? = try self.adding(line).1.nodeIPs.first { $0.path != self.path }
        guard let inTheWay else { return }
        // An IPv6 address from this file would come before that of a flag, and the apiserver dials the first.
        guard address.ipv4Only.isGiven(by: self.result.nodeIPs) else {
            throw self.conflict(inTheWay, "node-ip", "its node address")
        }
        self.warnings.append(
            "\(inTheWay.path) sets node-ip without this worker's IPv6 address, so its Node has only IPv4. "
                + "For both, \(self.removal(of: inTheWay)).")
    }

    private mutating func setInterface() throws(SetupError) {
        let device: String = NodeNetworkSettings.interface
        if try self.ensure("flannel-iface: \(device)", isRight: { $0.flannelInterface?.value == device }) { return }
        if let inTheWay = self.result.flannelInterface { throw self.conflict(inTheWay, "flannel-iface", device) }
    }

    private func conflict(_ setting: PlacedValue, _ key: String, _ wanted: String) -> SetupError {
        SetupError(
            .configuration,
            "\(setting.path) sets \(key) to \(PrintableText.clean(setting.value, limit: 80)), which would keep the "
                + "\(self.result.distribution) agent from using \(wanted); \(self.removal(of: setting))"
        )
    }

    /// The files do not show what a running agent has started with, so the repeated command may see no reason to restart it.
    private func removal(of setting: PlacedValue) -> String {
        let reload: String = setting.isInUnit ? "systemctl daemon-reload && " : ""
        return "remove it there, repeat this command, then run \(reload)systemctl restart \(self.unit)"
    }
}

extension NodeIP {
    /// Whether a kubelet starts with these values, and has this address. It exits on two of one family.
    func isGiven(by values: [PlacedValue]) -> Bool {
        let addresses: [IPAddress] = values.compactMap { IPAddress($0.value) }
        guard addresses.count == values.count, addresses.first == self.ipv4 else { return false }
        let others: [IPAddress] = Array(addresses.dropFirst())
        if let ipv6 = self.ipv6 { return others == [ipv6] }
        return others.count <= 1 && others.allSatisfy(\.isIPv6)
    }
}
