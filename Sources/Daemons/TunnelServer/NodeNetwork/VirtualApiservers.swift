import Addresses
import Daemon
import Kubernetes
import NIOCore
import Settings
import Support

/// Finds the entries of `lan_hosts` that are virtual addresses of this cluster's apiserver, which k3s and RKE2 record nowhere. As a
/// LAN host, such an address would tie a worker's connections to one server.
struct VirtualApiservers: Sendable {
    let clusterSettings: Live<AppliedSettings>
    let watcher: KubernetesWatcher
    let group: any EventLoopGroup

    private static let interval: Duration = .seconds(1)
    /// After a failure. Another program may have that port.
    private static let retryInterval: Duration = .seconds(60)

    /// Runs until it is cancelled. An address that has shown the cluster's certificate stays one for as long as it is listed.
    func run(onChange: ([HostPort]) -> Void) async {
        var found: [HostPort] = []
        var failed: [HostPort: ContinuousClock.Instant] = [:]
        while await Task.pause(for: Self.interval) {
            failed = failed.filter { .now - $0.value < Self.retryInterval }
            var confirmed: [HostPort] = []
            for candidate in self.candidates(besides: found) where failed[candidate] == nil {
                let isApiserver: Bool = found.contains(candidate) ? true : await self.answers(at: candidate)
                if isApiserver { confirmed.append(candidate) } else { failed[candidate] = .now }
            }
            if confirmed != found { onChange(confirmed) }
            found = confirmed
        }
    }

    /// - Parameter found: their ports count too, because a restarting apiserver has no endpoint.
    private func candidates(besides found: [HostPort]) -> [HostPort] {
        let ports: [Int] = self.watcher.withView(\.apiserverPorts).union(found.map(\.port)).sorted()
        let hosts: [LANHost] = (self.clusterSettings.current.settings.lanHosts ?? []).filter {
            $0.range == CIDR($0.range.network)
        }
        return hosts.flatMap { host in
            ports.filter { port in host.ports.contains { ($0.first...$0.last).contains(port) } }
                .compactMap { HostPort(host: .address(host.range.network), port: $0) }
        }
    }

    private func answers(at candidate: HostPort) async -> Bool {
        guard let address = candidate.address else { return false }
        return await self.watcher.hasApiserver(at: address, group: self.group)
    }
}
