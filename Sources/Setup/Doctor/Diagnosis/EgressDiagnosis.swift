import Settings

/// The check `egress` on a controller.
enum EgressDiagnosis {
    private static let configure = "run gotunnelctl kubernetes-sync"

    static func findings(_ facts: EgressFacts, daemon: DaemonFacts) -> [Finding] {
        guard facts.hasKubernetes else { return facts.listeners == nil ? [] : [Self.socket(facts, daemon)] }
        guard !facts.isDirect else { return Self.leftovers(in: facts.apiserver) }
        return [Self.socket(facts, daemon)] + (facts.listeners == nil ? [] : [Self.apiserver(facts)])
    }

    /// What would keep an apiserver from dialling kubelets at their InternalIP.
    private static func leftovers(in apiserver: ApiserverFacts?) -> [Finding] {
        if case .socket(let path, _, _)? = apiserver?.selector, path.hasPrefix("/run/gotunnel-egress/") {
            let remedy = "set server.egress.socket, or remove its --egress-selector-config-file"
            return [
                Finding(.egress, .fault, about: "kube-apiserver", "uses \(path), but this server has no egress", remedy: remedy)
            ]
        }
        guard apiserver?.dialsByName == true else { return [] }
        return [
            Finding(
                .egress, .warning, about: "kube-apiserver",
                "dials kubelets by host name, which may not resolve to a node address",
                remedy: "put InternalIP first in its --kubelet-preferred-address-types")
        ]
    }

    private static func socket(_ facts: EgressFacts, _ daemon: DaemonFacts) -> Finding {
        guard let listeners = facts.listeners else {
            return Finding(.egress, .warning, "the apiserver cannot reach tunnelled Nodes", remedy: "set server.egress.socket")
        }
        guard let path = listeners.socket else {
            return Finding(.egress, .skipped, "only the apiserver has a certificate for server.egress.addr")
        }
        guard daemon.status != nil else { return Finding(.egress, .skipped, about: path, daemon.absence) }
        return switch facts.obstacle {
        case nil: Finding(.egress, .ok, about: path, "accepts connections")
        case .forbidden: Finding(.egress, .skipped, about: path, "this user may not connect", remedy: "run as one of allow_uids")
        case .notListening:
            Finding(
                .egress, .fault, about: path, "nothing listens on it",
                remedy: "restart the server; under systemd, stop it and restart gotunnel-server-egress.socket first")
        }
    }

    private static func apiserver(_ facts: EgressFacts) -> Finding {
        func fault(_ message: String, _ remedy: String) -> Finding {
            Finding(.egress, .fault, about: "kube-apiserver", message, remedy: remedy)
        }
        guard let apiserver = facts.apiserver else {
            return Finding(.egress, .skipped, about: "kube-apiserver", "no such process is visible to this user")
        }
        switch apiserver.selector {
        case .unset: return fault("has no --egress-selector-config-file, so it bypasses the tunnel", Self.configure)
        case .unusable(let file): return fault("\(file) does not send cluster traffic to an HTTPConnect proxy", Self.configure)
        case .tcp: return Finding(.egress, .ok, about: "kube-apiserver", "uses a proxy on TCP")
        case .socket(let path, isVisible: false, _) where path == facts.listeners?.socket:
            return fault("cannot see \(path)", "mount its directory into the pod; if it is mounted, recreate the pod")
        case .socket(let path, _, isOurs: false):
            return fault("uses \(path), which is not this server's socket", "make udsName and server.egress.socket agree")
        case .socket where facts.listeners?.allowUIDs.contains(apiserver.userID) == false:
            return fault("runs as uid \(apiserver.userID), which is refused", "add that to server.egress.allow_uids")
        case .socket: return Finding(.egress, .ok, about: "kube-apiserver", "uses this socket")
        }
    }
}
