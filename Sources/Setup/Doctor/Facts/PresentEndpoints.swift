import Addresses
import Kubernetes

/// The cluster's endpoints, read again after a probe has failed. A pod leaves them before it loses its network, so one that is
/// still there has really failed.
struct PresentEndpoints: Sendable {
    /// Returns nil if the cluster cannot be read.
    typealias Reader = @Sendable () async -> PresentEndpoints?

    let services: [SampleService]
    /// The ready ones, also of headless Services.
    let addresses: Set<IPAddress>

    func has(_ pod: HostPort) -> Bool { pod.address.map(self.addresses.contains) ?? false }
}

extension PresentEndpoints {
    init(_ view: KubernetesView) {
        let ready: [EndpointSlice.Endpoint] = view.slices.objects.values.flatMap(\.endpoints).filter(\.isReady)
        self.init(services: view.sampleServices, addresses: Set(ready.map(\.address)))
    }
}

extension NodeHealth {
    var hasFailedPod: Bool {
        if case .onlySmall = self.podEcho { return true }
        return (self.pods + self.ipv6.pods).contains { $0.failure != nil }
    }

    func keepingPods(in present: PresentEndpoints) -> NodeHealth {
        var health: NodeHealth = self
        health.pods.removeAll { !present.has($0.target) }
        health.ipv6.pods.removeAll { !present.has($0.target) }
        if health.reachedPod != self.reachedPod { health.podEcho = .untried }
        return health
    }
}
