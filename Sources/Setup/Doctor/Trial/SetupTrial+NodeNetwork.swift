import Addresses
import AdminClient
import AdminModel
import Enrolment
import Glibc
import Kubernetes
import KubernetesSetup
import NIOCore
import NodeNetwork
import Provisioning
import Settings
import Support

/// The trials of the device.
extension SetupTrial {
    private static let targetLimit: Int = 8
    /// The kubelet's, the apiserver's and the first NodePort. A firewall at the other end may admit only some of them.
    private static let ports: [Int] = [Node.defaultKubeletPort, 6_443, 30_000]
    /// Of flannel and Calico, and of Cilium. A cluster that encrypts its overlay needs no other port.
    private static let wireGuardPorts: [Int] = [51_820, 51_871]

    func tryDevice() async throws -> Result {
        let network: NodeNetworkStatus = try await self.admin.nodeNetwork()
        let targets: [IPAddress] = Array(try await self.deviceTargets().prefix(Self.targetLimit))
        let hasWorkersAsTargets: Bool = self.role == .server || self.record.nodeIP != nil
        if !hasWorkersAsTargets, let first = targets.first, let source = network.nodeIP?.ipv4,
            targets.allSatisfy({ Self.stopsEveryOverlay(from: source, to: $0) })
        {
            return .failed(
                "this machine's firewall lets no overlay's packet leave for \(first); let it pass what leaves by "
                    + NodeNetworkSettings.interface, Lead(kind: .dns, address: first, port: AdmittedTraffic.overlayPorts[0]))
        }
        // A connection to the apiserver may go to another machine, or be accepted on this one.
        let intercepted: [HostPort] = network.apiservers.filter { $0.way != .tunnel }.compactMap { HostPort($0.addr) }
        return await targets.concurrentMap { await self.reach($0, from: network.trialSource, besides: intercepted) }.best
            ?? (hasWorkersAsTargets
                ? .needless("no worker is known to be linked") : .skipped("no server has named a controller's Node"))
    }

    func tryOverlays() async throws -> Result {
        do {
            return OverlayDiagnosis(try await self.tryOverlay()).result(for: self.record.name, isWorker: self.isWorker)
        } catch {
            return .skipped("no server took the request: \(PrintableText.clean("\(error)", limit: 200))")
        }
    }

    /// A stateful firewall passes the replies to this machine's connections, and still drops those that others open.
    func tryCallBack() async throws -> Result {
        let answer: CallBack
        do { answer = try await self.callBack(.random(in: Probe.tags)) } catch {
            return .skipped("no server took the request: \(PrintableText.clean("\(error)", limit: 200))")
        }
        let port: Int = Node.defaultKubeletPort
        let failure = "\(answer.server) cannot connect to port \(port) of this machine, where the apiserver reaches the kubelet"
        let remedy = "let this machine's firewall admit what arrives on \(NodeNetworkSettings.interface)"
        let lead: Lead? = try await self.ownKubelet().flatMap { Lead(to: $0, from: .callBack) }
        switch answer.outcome {
        case .accepted: return .passed
        // Before the kubelet runs, a refusal is the kernel's answer, and so has passed in both directions.
        case .refused: return try await self.kubeletListens() ? .failed("\(failure): refused; \(remedy)", lead) : .passed
        case .silent: return .failed("\(failure): no answer; \(remedy)", lead)
        case .untried: return .failed("\(answer.server) does not know this worker's node address; run gotunnelctl doctor there")
        }
    }

    /// Returns the addresses of machines that are known to run, because silence from one that is switched off proves nothing.
    private func deviceTargets() async throws -> [IPAddress] {
        guard self.role == .server else {
            // If no server takes the request, the trial says that it had no target.
            return (try? await self.callBack(.random(in: Probe.tags)))?.running.compactMap { IPAddress($0) } ?? []
        }
        let addresses: [NodeAddressStatus] = try await self.admin.nodeNetworkOverview().addresses
        return addresses.filter { $0.isOfOnlineWorker && !$0.ipv6 }.compactMap { IPAddress($0.address) }
    }

    private func ownKubelet() async throws -> HostPort? {
        try await self.admin.nodeNetwork().nodeIP.flatMap { HostPort(host: .address($0.ipv4), port: Node.defaultKubeletPort) }
    }

    private func kubeletListens() async throws -> Bool {
        guard let kubelet = try await self.ownKubelet() else { return false }
        if case .unreachable = await TLSProbe(timeout: Self.timeout).handshake(with: kubelet) { return false }
        return true
    }

    /// An echo is as large as its request, so one tries both directions.
    private func reach(_ address: IPAddress, from source: IPAddress?, besides intercepted: [HostPort]) async -> Result {
        let probe = PathProbe(timeout: Self.timeout, source: source)
        async let echo: NodeHealth.Echo = probe.echo(address)
        let targets: [HostPort] = Self.ports.compactMap { HostPort(host: .address(address), port: $0) }.filter {
            !intercepted.contains($0)
        }
        let failures: [String?] = await targets.concurrentMap { await probe.connect(to: $0, from: nil).failure }
        let silence: String? = failures.contains(nil) ? nil : failures.first ?? nil
        return DeviceTrial(target: targets[0], silence: silence, echo: await echo).result(for: self.need)
    }

    /// An overlay answers nothing, but the kernel tells a sender that a rule of this machine has dropped its packet.
    private static func stopsEveryOverlay(from source: IPAddress, to address: IPAddress) -> Bool {
        func isStopped(_ type: __socket_type, _ transport: Int, port: Int) -> Bool {
            guard let own = try? SocketAddress(ipAddress: "\(source)", port: 0),
                let target = try? SocketAddress(ipAddress: "\(address)", port: port)
            else { return false }
            let descriptor: CInt = socket(AF_INET, CInt(type.rawValue | SOCK_CLOEXEC.rawValue), CInt(transport))
            guard descriptor >= 0 else { return false }
            defer { close(descriptor) }
            return own.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 }
                && target.withSockAddr { sendto(descriptor, "", 0, 0, $0, socklen_t($1)) < 0 && errno == EPERM }
        }
        return (AdmittedTraffic.overlayPorts + Self.wireGuardPorts).allSatisfy { isStopped(SOCK_DGRAM, IPPROTO_UDP, port: $0) }
            && isStopped(SOCK_RAW, IPPROTO_IPIP, port: 0)
    }

    private var need: DeviceTrial.Need { self.role == .server ? .connection : self.record.nodeIP == nil ? .nothing : .anyAnswer }
}

extension NodeNetworkStatus {
    /// The only source whose packets take the new way; nil if all do.
    var trialSource: IPAddress? { self.isOnTrial ? self.nodeIP?.ipv4 : nil }
}

/// Judges what has come back from one machine through the device. Pure.
struct DeviceTrial {
    /// What this machine cannot do without, besides full-sized packets.
    enum Need {
        /// A controller's apiserver has to reach the workers' kubelets.
        case connection
        /// An ordinary Node sends the workers only the overlay's packets, but has no other trial.
        case anyAnswer
        /// A worker's other trials show that its device works. A controller may well close its kubelet to workers.
        case nothing
    }

    /// The other machine's kubelet.
    let target: HostPort
    /// Why no connection was accepted or refused; nil if one was.
    let silence: String?
    let echo: NodeHealth.Echo

    func result(for need: Need) -> SetupTrial.Result {
        let device: String = NodeNetworkSettings.interface
        let isEchoed: Bool = if case .answered = self.echo { true } else { false }
        if case .onlySmall(let size) = self.echo {
            return .failed(
                "small packets pass \(device) to \(self.target.host) and back, but those of \(size) bytes do not; look for a rule that drops them",
                self.target.address.map { Lead(kind: .echo, address: $0, size: size) })
        }
        guard let silence else {
            return isEchoed
                ? .passed
                : .skipped("the connection works, but \(self.target.host) answers no ping, so no full-sized packet was tried")
        }
        let problem = "\(self.target) does not answer through \(device) (\(silence))"
        guard need == .nothing || (need == .anyAnswer && isEchoed) else {
            return .failed(
                "\(problem); look for a firewall rule, here or there, that drops what arrives on that interface",
                Lead(to: self.target))
        }
        guard isEchoed else {
            return .doubtful(
                "\(problem), and neither does a ping, so no full-sized packet was tried. If that machine's firewall also drops the "
                    + "overlay's packets, the pods here are cut off; let it admit what arrives on \(device).")
        }
        return .doubtful(
            "\(problem). A Node does not need that, but a pod here that reads kubelets, such as metrics-server, does. For that, admit "
                + "the port in that machine's firewall.")
    }
}
