import AdminModel
import Settings

/// The check `pods`, on a controller or a worker with `pod_network`.
enum PodNetworkDiagnosis {
    /// - Parameter mark: of intercepted packets.
    static func findings(_ facts: PodNetworkFacts, mark: UInt32) -> [Finding] {
        switch facts {
        case .unsupported(let reason): return [Finding(.pods, .fault, reason)]
        case .unknown(let reason): return [Finding(.pods, .skipped, reason)]
        case .routes(let routes, let unroutable, let kubelets):
            guard routes.contains(where: { $0.state == .ok }) else {
                let message = "no pods are routed: \(routes.first?.reason ?? "the daemon runs without pod_network; restart it")"
                return [Finding(.pods, .warning, message, remedy: "see \"With the pod network\" in docs/troubleshooting.md")]
            }
            let problems = routes.compactMap { route in
                Self.problem(of: route, isRoutable: !unroutable.contains(route.destination))
                    ?? kubelets[route.destination].flatMap { Self.problem(of: route, $0, mark: "0x" + String(mark, radix: 16)) }
            }
            let count = Set(routes.filter(\.isTunnelled).map(\.via)).count
            return problems.limited().orIfEmpty(Finding(.pods, .ok, "\(counted(count, "Node")) routed through the tunnel"))
        }
    }

    private static func problem(of route: RouteRow, isRoutable: Bool) -> Finding? {
        if route.state != .ok {
            return Finding(.pods, .warning, about: route.destination, route.reason ?? route.state.rawValue)
        }
        guard !isRoutable else { return nil }
        return Finding(
            .pods, .warning, about: route.destination, "this host has no route to it, so only its pods can connect",
            remedy: "add a default route, or any route that covers it")
    }

    private static func problem(of route: RouteRow, _ outcome: TLSOutcome, mark: String) -> Finding? {
        let (message, remedy): (String, String?)
        switch outcome {
        case .connected: return nil
        case .unreachable(let reason):
            message = "does not reach the daemon: \(reason)"
            remedy = "accept \"meta mark & \(mark) == \(mark)\" in the firewall's input chain"
        case .handshakeFailed(let reason):
            message = "intercepted, but no kubelet answers: \(reason)"
            remedy = "run gotunnelctl doctor on that Node"
        case .rejected(let error):
            message = "\(error)"
            remedy = nil
        }
        return Finding(.pods, .fault, about: route.destination, message, remedy: remedy)
    }
}
