import AdminModel
import Settings
import Support

/// How a daemon is doing, by its own status.
package enum DaemonState: Sendable, Equatable {
    /// Its admin socket does not answer.
    case silent(String)
    case unready(String)
    case ready

    package init(_ status: DaemonStatus) { self = Readiness.obstacle(in: status).map(DaemonState.unready) ?? .ready }

    package var obstacle: String? {
        switch self {
        case .silent(let reason), .unready(let reason): reason
        case .ready: nil
        }
    }

    /// Whether its own files are good. A server need only answer, because having a leader depends on the other controllers too.
    package func provesFiles(of role: Role) -> Bool {
        if case .unready = self { return role == .server }
        return self == .ready
    }
}

/// When a daemon that was just set up counts as working.
enum Readiness {
    /// Why it does not work yet; nil if it does.
    static func obstacle(in status: DaemonStatus) -> String? {
        switch status {
        case .server(let server):
            if server.engine == "etcd", let waiting = server.waiting { return PrintableText.clean(waiting, limit: 1_000) }
            // The name alone may be that of the voter which this server replaces.
            if server.leader != nil, server.role != .learner, server.members.contains(server.name) {
                // Without its key, a controller that goes down can be told neither a new secret nor its removal.
                return server.keyPending ?? false ? "the cluster has not stored its key yet" : nil
            }
            if let peer = server.peers.first(where: { $0.state != .alive }) {
                return PrintableText.clean("the controller at \(peer.addr) is \(peer.state.rawValue)" + detail(peer.reason))
            }
            guard !server.voters.isEmpty || !server.peers.isEmpty else {
                return
                    "it has no cluster state; \(ServerStatus.remedyForLostState)"
            }
            guard server.leader != nil else { return "there is no leader; check that every controller can dial this one" }
            return "the leader has not made it a voter yet"
        case .client(let client):
            guard !client.links.contains(where: { $0.state == .active || $0.state == .standby }) else { return nil }
            let link = client.links.first { $0.reason != nil }
            return PrintableText.clean(
                link.map { "no link to \($0.addr)" + detail($0.reason) } ?? client.problems?.first ?? "it has no link")
        }
    }

    private static func detail(_ reason: String?) -> String { reason.map { " (\($0))" } ?? "" }
}
