import Addresses

/// What a daemon needs a host firewall to accept.
package struct FirewallNeeds: Sendable, Hashable {
    /// A server's link port, or that of `client.listen`.
    package var port: Int?
    /// While a dialled worker tries another port: the one at which its daemon still listens.
    package var earlierPort: Int?
    /// Of intercepted packets, which pass the input chain with a destination that is not the machine's.
    package var mark: UInt32?
    /// The daemon that has the node network's device, which filters what workers send.
    package var nodeNetwork: Role?

    package init(port: Int? = nil, mark: UInt32? = nil, nodeNetwork: Role? = nil) {
        self.port = port
        self.mark = mark
        self.nodeNetwork = nodeNetwork
    }

    package init(listen: HostPort? = nil, intercepting intercept: InterceptSettings?, nodeNetwork: Role?) {
        let isLoopback = if case .address(let address)? = listen?.host { address.isLoopback } else { false }
        let diverts: Bool = intercept.map { nodeNetwork == nil ? $0.isEnabled : $0.includesPods } ?? false
        self.init(port: isLoopback ? nil : listen?.port, mark: diverts ? intercept?.mark : nil, nodeNetwork: nodeNetwork)
    }

    package init(_ settings: ServerSettings) {
        self.init(
            listen: settings.address, intercepting: settings.kubernetes?.intercept,
            nodeNetwork: settings.hasNodeNetwork ? .server : nil)
    }

    package init(_ settings: ClientSettings) {
        self.init(
            listen: settings.isDialled || settings.allowsDirectLinks ? settings.listen : nil,
            intercepting: settings.kubernetes?.intercept,
            nodeNetwork: settings.hasNodeNetwork ? .client : nil)
    }

    package var ports: [Int] { Set([port, earlierPort].compactMap(\.self)).sorted() }

    package var markText: String? { mark.map { "0x" + String($0, radix: 16) } }

    /// The one list from which `firewall-sync`, the checks and every remedy are made.
    package var rules: [FirewallRule] {
        var rules: [FirewallRule] = self.ports.map { .port($0, .tcp) }
        if let mark { rules.append(.intercepted(mark: mark)) }
        if self.nodeNetwork != nil { rules += [.inputFromDevice, .forwardFromDevice, .forwardToDevice] }
        return rules
    }

    /// Those that ufw and firewalld are given. On a worker, only pods send into the device, and the CNI accepts their packets
    /// before these two would drop them.
    package var managedRules: [FirewallRule] { self.rules.filter { $0 != .forwardToDevice || self.nodeNetwork == .server } }

    /// Continues "accept".
    package var summary: String {
        let device: String? = nodeNetwork == nil ? nil : "the traffic of \(NodeNetworkSettings.interface)"
        return [port.map { "TCP port \($0)" }, markText.map { "intercepted packets (mark \($0))" }, device].compactMap(\.self)
            .joined(separator: " and ")
    }
}
