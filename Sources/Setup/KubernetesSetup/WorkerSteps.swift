import Addresses
import AdminClient
import AdminModel
import Glibc
import Identity
import Provisioning
import Settings
import Support

/// The Kubernetes part of setting up and removing a worker. Planning only reads.
package enum WorkerSteps {
    private static func dropInPath(_ machine: Machine) -> String {
        "/etc/systemd/system/\(machine.unit(of: .client)).service.d/intercept.conf"
    }

    /// The same settings as `systemd/intercept.conf`.
    static let dropIn = """
        # Written by gotunnelctl join. It lets the client change this machine's routing and firewall rules.
        [Service]
        AmbientCapabilities=CAP_NET_ADMIN
        CapabilityBoundingSet=CAP_NET_ADMIN
        # In a private user namespace the capability would not apply to the host's network.
        PrivateUsers=no
        RestrictAddressFamilies=AF_NETLINK

        """

    private static let modulesPath = "/etc/modules-load.d/gotunnel-intercept.conf"
    /// Any address that is not loopback gets intercepted. This one (RFC 5737) leads nowhere while the client is stopped.
    private static let placeholderAddress = "192.0.2.1"

    /// - Parameter apiserverHost: the host in the control plane endpoint.
    package static func join(
        _ machine: Machine, apiserverHost: String?, intercepts: Bool = true, hasNodeNetwork: Bool = false
    ) -> ExtraSteps {
        var before: [Step] = []
        // The node network has its own drop-in, and needs no TPROXY.
        if machine.usesSystemd, !hasNodeNetwork {
            before = [.file(machine.path(self.dropInPath(machine)), contents: self.dropIn, mode: 0o644, ifDifferent: .keep)]
            before += KernelModules.interception.steps(listingAt: machine.path(self.modulesPath))
        }
        guard intercepts else { return ExtraSteps(before: before) }
        // The name comes from the network and goes into a system file.
        if let name = apiserverHost, HostName.isValid(name), !self.resolves(name, family: hasNodeNetwork ? AF_INET : AF_UNSPEC) {
            before.append(.markedLine("\(self.placeholderAddress) \(name)", in: machine.path("/etc/hosts")))
        }
        let wait = Step.wait("connections to the apiserver are intercepted", timeout: .seconds(60)) {
            await self.interceptionObstacle(machine)
        }
        return ExtraSteps(before: before, after: [wait])
    }

    /// kubeadm names a Node after the host name, which may be the name of another machine's Node.
    package static func kubeadmAdvice(name: String, on machine: Machine) -> String {
        "To make it a node, run kubeadm join " + (name == machine.hostName ? "as usual." : "with --node-name \(name).")
    }

    /// Returns what `NO_PROXY` needs, if this environment has a proxy and the machine is yet to become a Node.
    package static func proxyWarning(in environment: [String: String], on machine: Machine) async -> String? {
        // The daemon has just passed its trial. If it no longer answers, only this advice is lost.
        guard !machine.isKubernetesNode, let proxy = ProxyEnvironment(environment, place: "this shell"),
            let network = try? await AdminClient(socket: machine.adminSocket(of: .client)).nodeNetwork()
        else { return nil }
        let hosts: [Host] = network.apiserverAddresses.map(\.host).withoutDuplicates()
        let addresses: [CIDR] = hosts.compactMap { if case .address(let address) = $0 { CIDR(address) } else { nil } }
        return proxy.warningForShell(
            destinations: [network.ownRange].compactMap(\.self) + addresses,
            names: hosts.compactMap { if case .name(let name) = $0 { name } else { nil } })
    }

    /// Empty on a machine without Kubernetes.
    package static func leave(_ existing: Installation) throws -> ExtraSteps {
        let machine = existing.machine
        var steps = ExtraSteps()
        if try machine.text(at: self.modulesPath) != nil { steps.after.append(.remove(machine.path(self.modulesPath))) }
        if try machine.text(at: self.dropInPath(machine)) == self.dropIn {
            steps.after.append(.remove(machine.path(self.dropInPath(machine))))
        }
        if existing.hasKubernetes || !steps.after.isEmpty, existing.record?.nodeIP == nil, machine.isKubernetesNode {
            let details =
                "This machine is still a Kubernetes node. If it has another way to the cluster, such as a LAN or a VPN, it takes "
                + "that again. If not, it will lose its apiserver: drain it first."
            steps.first.append(.confirm(question: "Leave anyway?", details: details))
        }
        steps.before.append(.markedLine(nil, in: machine.path("/etc/hosts")))
        return steps
    }

    private static func resolves(_ host: String, family: CInt) -> Bool {
        var hints = addrinfo()
        hints.ai_family = family
        var addresses: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &addresses) == 0 else { return false }
        freeaddrinfo(addresses)
        return true
    }

    private static func interceptionObstacle(_ machine: Machine) async -> String? {
        do {
            let status: DaemonStatus = try await AdminClient(socket: machine.adminSocket(of: .client)).status()
            let apiservers: [ApiserverStatus] = try status.nodeNetwork().apiservers
            guard !apiservers.contains(where: { $0.problem == nil }) else { return nil }
            let problems: [String] = if case .client(let client) = status { client.problems ?? [] } else { [] }
            let own: [String] = problems + apiservers.map { "\($0.addr): \($0.problem ?? "")" }
            return own.isEmpty ? "no server has sent the apiserver's addresses" : PrintableText.list(own, limit: 2)
        } catch {
            return "\(error)"
        }
    }
}
