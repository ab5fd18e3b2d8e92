import Addresses
import Glibc
import NIOPosix
import Netlink

/// Does what a pod does, from a pod's network namespace: it reaches the apiserver, DNS, and a pod across the tunnel.
struct WorkloadProbe {
    /// Whether pods are meant to reach those on the other side of the tunnel.
    var reachesPods: Bool
    /// Whether packets travel end to end, so that even a refusal comes from the other pod.
    var isRouted = false
    /// TCP endpoints of pods on the other side, as far as this machine can list them.
    var remotePods: [HostPort] = []
    var triesRemotePod: Bool = true
    /// Whether a pod's address is on this side of the tunnel.
    var isNear: @Sendable (IPAddress) -> Bool
    var timeout: Duration

    /// A NetworkPolicy may isolate one pod.
    private static let podsToTry = 3
    /// For the root's name servers. Any answer will do, even a refusal.
    private static let query: [UInt8] = [0x67, 0x74, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1]

    /// Of the pod that reaches the most; nil if there is none.
    func facts() async -> WorkloadFacts? {
        let pods = Array(PodNamespace.all().prefix(Self.podsToTry))
        // A pod without cluster DNS tries less, and so would hide a failure.
        let comparable = pods.filter { ($0.dns == nil) == (pods[0].dns == nil) }
        return await comparable.concurrentMap(self.facts).compactMap(\.self).min { $0.failures < $1.failures }
    }

    @Sendable private func facts(from pod: PodNamespace) async -> WorkloadFacts? {
        async let others = self.reachesPods ? self.otherPods(from: pod) : (nil, nil, [])
        let (connection, local) = await pod.connect(to: pod.apiserver, SOCK_STREAM, timeout: self.timeout)
        guard let address = local?.address else { return nil }
        var facts = WorkloadFacts(address: address, apiserver: .init(target: pod.apiserver), pod: pod)
        switch connection {
        case .failure(let failure): facts.apiserver.failure = failure.reason
        case .success(let descriptor):
            switch await TLSProbe(timeout: self.timeout).handshake(over: descriptor) {
            case .unreachable(let reason), .handshakeFailed(let reason): facts.apiserver.failure = reason
            case .connected, .rejected: break
            }
        }
        (facts.dns, facts.remote, facts.otherPods) = await others
        return facts
    }

    /// A worker may not list pods, but conntrack shows which DNS pod kube-proxy has chosen.
    private func otherPods(from pod: PodNamespace) async -> (WorkloadFacts.Attempt?, WorkloadFacts.Attempt?, [IPAddress]) {
        async let dns = self.attempt(pod.dns, SOCK_DGRAM, sending: Self.query, from: pod)
        guard self.triesRemotePod else { return (await dns, nil, []) }
        var candidates = self.remotePods
        if candidates.isEmpty, let service = pod.dns {
            let chosen = await Array(0..<4).concurrentMap { _ -> HostPort? in
                let (connection, local) = await pod.connect(to: service, SOCK_STREAM, timeout: self.timeout)
                defer { if case .success(let descriptor) = connection { close(descriptor) } }
                return local.flatMap { Conntrack.destination(from: $0, to: service) }
            }
            candidates = chosen.compactMap(\.self).filter { $0 != service }
        }
        let target = candidates.first { candidate in
            guard let address = candidate.address else { return false }
            return !self.isNear(address)
        }
        let request = self.remotePods.isEmpty ? [0, UInt8(Self.query.count)] + Self.query : []
        var remote = await self.attempt(target, SOCK_STREAM, sending: request, from: pod)
        if self.isRouted, remote?.failure == PodNamespace.describe(ECONNREFUSED) {
            remote?.failure = nil
            remote?.isRefused = true
        }
        return (await dns, remote, candidates.compactMap(\.address))
    }

    /// Without a request, silence counts as success: a failure beyond the local daemon would reset the connection.
    private func attempt(
        _ target: HostPort?, _ type: __socket_type, sending request: [UInt8], from pod: PodNamespace
    ) async -> WorkloadFacts.Attempt? {
        guard let target else { return nil }
        switch await pod.connect(to: target, type, timeout: self.timeout).0 {
        case .failure(let failure): return .init(target: target, failure: failure.reason)
        case .success(let descriptor):
            defer { close(descriptor) }
            // `runIfActive` fails only if the task is cancelled.
            let failure = try? await NIOThreadPool.singleton.runIfActive { () -> String? in
                var byte = UInt8(0)
                var wait = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
                if request.isEmpty, poll(&wait, 1, 1_000) == 0 { return nil }
                let count = send(descriptor, request, request.count, CInt(MSG_NOSIGNAL)) < 0 ? -1 : recv(descriptor, &byte, 1, 0)
                return count < 0 ? PodNamespace.describe(errno) : count == 0 && !request.isEmpty ? "connection closed" : nil
            }
            return .init(target: target, failure: failure)
        }
    }
}
