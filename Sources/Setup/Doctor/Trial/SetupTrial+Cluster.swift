import Addresses
import AdminModel
import KubernetesSetup
import Provisioning
import Settings
import Support

/// The trials of the other controllers and of the apiserver.
extension SetupTrial {
    /// Each server dials every other, so a link that has come in shows that its peer can.
    func tryPeers() async throws -> Result {
        let peers: [PeerStatus] = try await self.admin.peers().filter { $0.state == .alive }
        guard !peers.isEmpty else { return .needless("no other one runs") }
        let unable: [String] = peers.filter { !($0.dialsIn ?? false) }.map(\.name)
        guard !unable.isEmpty else { return .passed }
        let own: HostPort? = try self.record.controller.map { try ControllerAddresses($0).peer }
        return .failed(
            "\(PrintableText.list(unable, limit: 5)) cannot dial this controller at \(own?.description ?? "its peer address"); open or "
                + "forward that TCP port, or name an address that they reach with gotunnelctl readdress --peer-address ADDRESS")
    }

    /// Tries the target to which this server sends the workers' connections.
    func tryOwnApiserver() async throws -> Result {
        guard case .server(let status) = try await self.admin.status() else { return .skipped("no server answers") }
        let targets: [HostPort] = (status.services.first { $0.name == ServiceSettings.apiserverName }?.targets ?? []).compactMap {
            HostPort($0.addr)
        }
        let result: Result? = await Self.handshake(with: targets, remedy: "check that it runs, and server.services.apiserver")
        // A controller may join before its Kubernetes does.
        let isExpected: Bool = self.record.origin == nil || SystemFiles().exists(self.machine.path(Machine.apiserverManifest))
        if case .failed? = result, !isExpected { return .needless("none runs on this machine yet") }
        return result ?? .skipped("the service apiserver has no TCP target")
    }

    func tryAgentsApiserver() async throws -> Result {
        guard case .client(let status) = try await self.admin.status() else { return .skipped("no client answers") }
        let agent = try NodeAgent(on: self.machine, status: status)
        // A kubelet's file may be left from another cluster, until `kubeadm reset`.
        let isNode: Bool = (try? await self.callBack(.random(in: Probe.tags)))?.isNode ?? false
        let authorities: [String] = isNode || self.record.nodeNetwork == nil ? [] : agent.authoritiesInUse
        if !authorities.isEmpty, await self.isOfAnotherCluster(agent, trusting: authorities) {
            // The trial is not repeated, because one lost connection could then let it pass.
            throw Failure(
                reason: "its kubelet belongs to another cluster, whose overlay the node network stops: it does not trust this "
                    + "cluster's apiserver; to move the machine, drain it and run kubeadm reset, or uninstall its agent")
        }
        let targets: [HostPort] = agent.apiservers(endpointHost: self.record.apiserverHost, isNode: isNode)
        let remedy =
            "check that address in the kubelet's or the agent's files, that the apiserver runs, and that the controller's firewall "
            + "admits the port from node_cidr. A virtual address, as of kube-vip, needs an entry in lan_hosts"
        let network: NodeNetworkStatus = try DaemonStatus.client(status).nodeNetwork()
        let result: Result? = await Self.handshake(with: targets, through: network, trusting: authorities, remedy: remedy)
        guard case .failed(let reason, _)? = result else { return result ?? .needless("intercept_apiserver is false") }
        let ofCluster: [HostPort] = agent.clusterApiservers(endpointHost: self.record.apiserverHost)
        return await Self.handshake(with: ofCluster, through: network, remedy: remedy) == .passed
            ? .failed(reason) : .apiserverIsDown(reason)
    }

    /// Whether an apiserver answers, but with a certificate that the running kubelet would refuse. One address is enough, because
    /// the other cluster's kube-proxy takes the ClusterIP to its own apiserver.
    private func isOfAnotherCluster(_ agent: NodeAgent, trusting authorities: [String]) async -> Bool {
        let verifying = TLSProbe(timeout: Self.timeout, trusting: authorities)
        let trusting = TLSProbe(timeout: Self.timeout)
        return await agent.clusterApiservers(endpointHost: self.record.apiserverHost).concurrentMap { target -> Bool in
            // The first handshake alone may have failed because the apiserver was just starting.
            guard case .handshakeFailed = await verifying.handshake(with: target),
                case .connected = await trusting.handshake(with: target),
                case .handshakeFailed = await verifying.handshake(with: target)
            else { return false }
            return true
        }.contains(true)
    }

    /// Nil without a target.
    private static func handshake(
        with targets: [HostPort], through network: NodeNetworkStatus? = nil, trusting authorities: [String] = [], remedy: String
    ) async -> Result? {
        let probe = TLSProbe(timeout: Self.timeout, trusting: authorities)
        return await targets.concurrentMap { target -> Result in
            let reason: String
            let isCarried: Bool =
                network.map { $0.apiservers.contains { $0.addr == "\(target)" } || $0.nodes.contains("\(target.host)") } ?? false
            switch await probe.handshake(with: target, from: isCarried ? network?.trialSource : nil) {
            case .connected: return .passed
            case .unreachable(let text), .handshakeFailed(let text): reason = text
            case .rejected(let error): reason = "\(error)"
            }
            return .failed("no apiserver answers at \(target) (\(reason)); \(remedy)")
        }.best
    }
}
