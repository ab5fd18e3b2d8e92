import Addresses
import AdminModel
import Kubernetes
import NodeNetwork
import PacketTrace
import Support
import TunnelWire

/// Finds out whether the Nodes without a daemon have a way to the workers. Without one, their pods' answers follow the default
/// route, unencrypted.
///
/// A controller connects to each from its own node address, which only a route for `node_cidr` leads back to.
struct WayBack: Sendable {
    let shared: SharedState

    private static let timeout: Duration = .milliseconds(1_500)
    /// Usually closed. The kubelet logs a connection without a handshake, so its port is tried only after silence at this one.
    private static let quietPort: UInt16 = 30_000

    /// By address, with their names. A stopped controller and a worker that has lost its settings are reported as what they are.
    var nodes: [NodeAddress: String] {
        let assignment: NodeAssignment? = self.shared.nodeDevice?.assignment
        return (self.shared.routing.nodes?.current.nodesWithoutDaemon ?? [:]).filter { address, _ in
            !(assignment?.controllers.contains(address.ip) ?? true) && assignment?.controller?.strayNodes[address.ip] == nil
        }
    }

    /// - Returns: for each probe `answered`, or `failed` if the Node answers only the controller's other addresses, or `untried`.
    func answer(_ inquiry: Inquiry) async -> InquiryAnswer {
        // A server that has just got its address may not have its device yet.
        let deadline: ContinuousClock.Instant = .now + Self.timeout
        while self.shared.nodeDevice?.isUp == false, .now < deadline, await Task.pause(for: .milliseconds(50)) {}
        let known: [NodeAddress: String] = self.nodes
        let outcomes: [Probe.Outcome] = await inquiry.probes.concurrentMap(width: Inquiry.probeLimit) { probe in
            guard let address = IPAddress(probe.address), address.node.flatMap({ known[$0] }) != nil,
                let device = self.shared.nodeDevice, device.isUp, let own = device.assignment?.address
            else { return Probe.Outcome(.untried) }
            // The guard would drop it, as it does the workers' packets.
            let source: IPAddress? = device.isInPrivateNetwork(address) ? own : nil
            if let source, await Self.answers(address, at: Self.quietPort, from: source) { return Probe.Outcome(.answered) }
            async let isUp: Bool = Self.answers(address, at: UInt16(Node.defaultKubeletPort), from: nil)
            if let source, await Self.answers(address, at: UInt16(Node.defaultKubeletPort), from: source) {
                return Probe.Outcome(.answered)
            }
            return await isUp
                ? Probe.Outcome(.failed, source == nil ? nil : self.internalIP?.description) : Probe.Outcome(.untried)
        }
        return InquiryAnswer(outcomes: outcomes)
    }

    private var internalIP: IPAddress? { self.shared.nodeDevice?.assignment?.controller?.internalIP }

    private static func answers(_ address: IPAddress, at port: UInt16, from source: IPAddress?) async -> Bool {
        var probe = Probe(.tcp, address: "\(address)", port: port)
        probe.source = source?.description
        return [.answered, .refused].contains(await ProbeSender(timeout: Self.timeout).send(probe).result)
    }
}

/// What the controllers together have found out about the Nodes without a daemon. Pure.
struct WayBackVerdict {
    struct Node: Equatable {
        let name: String
        let address: NodeAddress
        var isControlPlane: Bool = false
        var isEnrolled: Bool = false
        /// Whether a running server has its name. That server has then not found the Node's address on its machine.
        var hasServer: Bool = false
        /// One for each controller that has tried it. A `reason` is the InternalIP of one that could be its router.
        var outcomes: [Probe.Outcome] = []

        var hasWay: Bool { self.outcomes.contains { $0.result == .answered } }
        var isCutOff: Bool { !self.hasWay && self.outcomes.contains { $0.result == .failed } }
    }

    var nodes: [Node]
    let range: CIDR

    /// Nil if no Node is known to be cut off.
    var refusal: String? {
        let cutOff: [Node] = self.nodes.filter(\.isCutOff)
        guard let first = cutOff.first else { return nil }
        if let own = cutOff.first(where: \.hasServer) {
            return
                "the Node \(own.name) has the InternalIP \(own.address), which is on no interface of the controller \(own.name), "
                + "so nothing can answer the workers there. Give its kubelet or k3s a --node-ip that ip address shows. With k3s, "
                + "give a NAT's public address as --node-external-ip"
        }
        let names: String = PrintableText.list(cutOff.map(\.name), limit: 5)
        let router: IPAddress? = first.outcomes.compactMap { $0.reason.flatMap { IPAddress($0) } }.first
        let route: String =
            router.map {
                "; or run ip route add \(self.range) via \($0) on it, and let its firewall admit TCP 10250 from that range"
            } ?? ""
        let problem =
            "these Nodes have no way to the workers, and would send their pods' answers to the default route, unencrypted"
        guard !first.isControlPlane else {
            return "\(problem): \(names). Join \(first.name) with gotunnelctl invite \(first.name) --controller\(route)"
        }
        let invite: String = "gotunnelctl invite \(first.name)\(first.isEnrolled ? " --replace" : "") --node-ip \(first.address)"
        return "\(problem): \(names). Join each, as with \(invite)\(route); or do without it: run gotunnelctl settings edit, "
            + "and add isolated_nodes: [\(first.name)] under kubernetes"
    }
}
