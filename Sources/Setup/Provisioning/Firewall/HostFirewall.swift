import Addresses
import Settings

/// What a daemon needs a host firewall to accept.
package struct FirewallNeeds: Sendable, Equatable {
    /// A server's link port, or that of `client.listen`.
    package var port: Int?
    /// While a dialled worker tries another port: the one at which its daemon still listens.
    package var earlierPort: Int?
    /// Of intercepted packets, which pass the input chain with a destination that is not the host's.
    package var mark: UInt32?
    /// The daemon that has the node network's device, which filters what workers send. Only a server forwards into it.
    package var nodeNetwork: Role?

    package init(port: Int? = nil, mark: UInt32? = nil, nodeNetwork: Role? = nil) {
        self.port = port
        self.mark = mark
        self.nodeNetwork = nodeNetwork
    }

    package init(listen: HostPort? = nil, intercepting intercept: InterceptSettings?, nodeNetwork: Role?) {
        let isLoopback = if case .address(let address)? = listen?.host { address.isLoopback } else { false }
        self.init(
            port: isLoopback ? nil : listen?.port, mark: intercept?.isEnabled == true ? intercept?.mark : nil,
            nodeNetwork: nodeNetwork)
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

    var ports: [Int] { Set([port, earlierPort].compactMap(\.self)).sorted() }

    package var markText: String? { mark.map { "0x" + String($0, radix: 16) } }

    /// Continues "accept".
    package var summary: String {
        let device: String? = nodeNetwork == nil ? nil : "the traffic of \(NodeNetworkSettings.interface)"
        return [port.map { "TCP port \($0)" }, markText.map { "intercepted packets (mark \($0))" }, device].compactMap(\.self)
            .joined(separator: " and ")
    }
}

/// A firewall manager that gotunnelctl can configure. What it adds is named after the daemon, which tells it from the operator's.
package protocol HostFirewall: Sendable {
    var name: String { get }
    func isActive() async -> Bool
    /// Whether it has any of the daemon's rules, active or not.
    func hasOwnRules() async -> Bool
    /// Whether the daemon's rules are in effect, and are these.
    func accepts(_ needs: FirewallNeeds) async throws -> Bool
    /// Replaces the daemon's rules. With no needs, it removes them.
    func accept(_ needs: FirewallNeeds) async throws
}
