import Glibc
import Settings
import Support

/// Looks at the egress socket, and at the apiserver that should use it.
enum EgressProbe {
    static func facts(of settings: ServerSettings, userID: Int, isRunning: Bool) -> EgressFacts {
        var facts = EgressFacts(
            listeners: settings.egress?.listeners, hasKubernetes: settings.kubernetes?.kubeconfig != nil,
            hasNodeNetwork: settings.hasNodeNetwork)
        // Connecting would make systemd start a server that was stopped on purpose.
        if isRunning, let listeners = facts.listeners, let socket = listeners.socket {
            facts.obstacle = Self.obstacle(at: socket, isAllowed: listeners.allowUIDs.contains(userID))
        }
        if facts.hasKubernetes { facts.apiserver = ApiserverProbe.facts(socket: facts.listeners?.socket) }
        return facts
    }

    private static func obstacle(at socket: String, isAllowed: Bool) -> EgressFacts.Obstacle? {
        switch UnixSocket.probe(socket) {
        case .live: isAllowed ? nil : .forbidden
        case .failed(EACCES): .forbidden
        default: .notListening
        }
    }
}
