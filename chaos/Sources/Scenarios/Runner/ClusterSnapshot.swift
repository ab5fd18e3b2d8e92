import AdminModel
import Support
import TestKit

/// The full status of a cluster at one instant, and what is wrong with it, as one sentence per problem. Pure.
struct ClusterSnapshot: Sendable {
    struct Member: Sendable {
        var name: String
        /// Nil if it did not respond; `failure` then says why.
        var status: DaemonStatus?
        var failure: String?
        /// Servers only; nil if the request failed.
        var exposures: [ExposureRow]?
    }

    var servers: [Member]
    var clients: [Member]

    var serverStatuses: [ServerStatus] {
        self.servers.compactMap { if case .server(let status)? = $0.status { status } else { nil } }
    }
    var clientStatuses: [ClientStatus] {
        self.clients.compactMap { if case .client(let status)? = $0.status { status } else { nil } }
    }

    /// Why the cluster could not tolerate a fault now.
    var healthProblems: [String] { self.memberProblems + (self.quorumProblem.map { [$0] } ?? []) }

    /// Why the cluster has not converged: all members are healthy, follow one leader and have the same mapped ports.
    var disagreements: [String] {
        var differences = self.memberProblems
        let statuses = self.serverStatuses
        if self.servers.count > 1, Agreement.leader(of: statuses, servers: self.servers.map(\.name)) == nil {
            let claims = statuses.map { "\($0.name): \($0.role.rawValue) in term \($0.term), leader \($0.leader ?? "none")" }
            differences.append("the servers do not agree on a leader (\(claims.joined(separator: "; ")))")
        }
        var reference: (name: String, ports: Set<String>)?
        for server in self.servers where server.status != nil {
            guard let rows = server.exposures else {
                differences.append("\(server.name) does not list its exposures")
                continue
            }
            let ports = Set(rows.map { "\($0.client)/\($0.name) at \($0.port.map(String.init) ?? "no port")" })
            let first = reference ?? (server.name, ports)
            reference = first
            let odd = ports.symmetricDifference(first.ports).sorted().prefix(3).joined(separator: ", ")
            if !odd.isEmpty { differences.append("\(server.name) and \(first.name) differ on \(PrintableText.clean(odd))") }
        }
        return differences
    }

    private var memberProblems: [String] {
        func notReady(_ name: String, _ reason: String?) -> String {
            "\(name) is not ready: \(PrintableText.clean(reason ?? "no reason given"))"
        }
        var problems = (self.servers + self.clients).filter { $0.status == nil }
            .map { "\($0.name) does not respond (\($0.failure ?? "no reason given"))" }
        let names = Set(self.servers.map(\.name))
        for server in self.serverStatuses {
            if !server.ready { problems.append(notReady(server.name, server.reason)) }
            if server.draining { problems.append("\(server.name) is draining") }
            for peer in server.peers where names.contains(peer.name) && peer.state != .alive {
                problems.append("\(server.name) sees \(peer.name) as \(peer.state.rawValue)")
            }
        }
        return problems + self.clientStatuses.filter { !$0.ready }.map { notReady($0.name, $0.reason) }
    }

    /// A quorum is a majority of the voters that follow one leader in one term.
    private var quorumProblem: String? {
        let statuses = self.serverStatuses
        if self.servers.count == 1, statuses.first?.role == .single { return nil }
        let clusters = Set(statuses.map { $0.cluster ?? "none" })
        guard clusters.count <= 1 else { return "the servers belong to \(clusters.count) clusters" }
        guard let term = statuses.map(\.term).max(), let leader = statuses.first(where: { $0.role == .leader && $0.term == term })
        else { return "there is no leader, so no quorum" }
        let following = statuses.filter { $0.term == term && $0.leader == leader.name && leader.voters.contains($0.name) }
        guard following.count * 2 > leader.voters.count else {
            return "no quorum: \(following.count) of \(leader.voters.count) voters follow \(leader.name)"
        }
        // A server that lost its disk is still listed as a voter, but cannot vote.
        if let learner = statuses.first(where: { $0.role == .learner }) {
            return "\(learner.name) has no vote: run gotunnelctl cluster add \(learner.name), or remove it from the cluster file"
        }
        let unlisted = leader.voters.filter { voter in !self.servers.contains { $0.name == voter } }
        return unlisted.isEmpty ? nil : "the cluster file omits the voter \(unlisted.joined(separator: ", "))"
    }
}

extension ClientStatus {
    /// The servers with an active or standby link.
    var linkedServers: [String] { self.links.filter { $0.state == .active || $0.state == .standby }.compactMap(\.server) }
}
