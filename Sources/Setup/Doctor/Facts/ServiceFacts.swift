import Addresses
import AdminModel
import Kubernetes

/// A Service's first TCP port at its IPv4 ClusterIP.
struct SampleService: Sendable, Equatable {
    /// `namespace/name`.
    var name: String
    var address: HostPort
    /// The ready ones.
    var endpoints: Set<HostPort> = []
    /// The Nodes of those.
    var nodes: Set<String> = []
    /// RFC 3339, so that text order is time order.
    var created: String = ""

    static let dnsPort: Int = 53

    var isSystems: Bool { self.name.hasPrefix("kube-system/") }
    var isDNS: Bool { self.isSystems && self.address.port == Self.dnsPort }
}

/// One use of a Service from one Node, and what became of it.
struct ServiceUse: Sendable, Equatable {
    enum Purpose: Sendable, CaseIterable {
        case dns, apiserver
        /// All of its endpoints are on the Node that calls.
        case local
        case distant
        /// It shows whether kube-proxy still follows the cluster.
        case newest
    }

    var purpose: Purpose
    var service: SampleService
    var node: String
    /// The daemon that calls; nil for this machine.
    var sender: String?
    /// Its pod refuses this controller too, so a refusal shows that the way works.
    var expectsRefusal: Bool = false
    var outcome = Probe.Outcome(.untried)

    var hasArrived: Bool { self.outcome.result == .answered || (self.outcome.result == .refused && self.expectsRefusal) }
    var probe: Probe? { Probe(self.purpose == .dns ? .dns : .tcp, to: self.service.address) }
    var endpoint: HostPort? { self.outcome.endpoint.flatMap { HostPort($0) } }

    /// As untried, if what has become of its Service since may explain the failure.
    func judged(by present: SampleService?) -> ServiceUse {
        var use: ServiceUse = self
        let ready: Set<HostPort> = present?.endpoints ?? []
        let hasLastingPod: Bool = self.endpoint.map { ready.contains($0) && self.service.endpoints.contains($0) } ?? false
        let lacksRule: Bool = self.outcome.result == .untranslated && !ready.isDisjoint(with: self.service.endpoints)
        let hasLostDNS: Bool = self.purpose == .dns && ready.isEmpty
        if !self.hasArrived, present != self.service, !hasLastingPod, !lacksRule, !hasLostDNS {
            use.outcome = Probe.Outcome(.untried, "it changed meanwhile")
        }
        return use
    }
}

extension KubernetesService {
    var samplePort: NamedPort? { self.ports.first { $0.number == SampleService.dnsPort } ?? self.ports.first }
}

extension KubernetesView {
    /// Sorted by name. A Service that only some Nodes are meant to reach is left out.
    var sampleServices: [SampleService] {
        self.services.objects.values.filter { !$0.isNodeLocal }.sorted { $0.key < $1.key }.compactMap { service in
            guard let port = service.samplePort,
                let clusterIP = service.clusterIPs.first(where: { !$0.isIPv6 }),
                let address = HostPort(host: .address(clusterIP), port: port.number)
            else { return nil }
            var sample = SampleService(name: service.key, address: address, created: service.created)
            for (endpoints, port) in self.endpoints(of: service, port: port) {
                let ready: [EndpointSlice.Endpoint] = endpoints.filter { $0.isReady && !$0.address.isIPv6 }
                sample.endpoints.formUnion(ready.compactMap { HostPort(host: .address($0.address), port: port) })
                sample.nodes.formUnion(ready.compactMap(\.node))
            }
            return sample
        }
    }
}
