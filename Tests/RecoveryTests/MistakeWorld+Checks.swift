import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import TunnelWire

@testable import TunnelServer

/// What must hold after each step, judged by the workers in each machine's records and not by the product's own bookkeeping.
extension MistakeWorld {
    mutating func check() throws {
        try self.checkRevocations()
        if self.net.catchUps > 0 { self.situations.insert(.leaderGaveWay) }
        try self.expect(self.net.catchUps == 0 || !self.isForeseeable, "no leader gives way unless a disk has gone back")
        for machine in self.net.running {
            guard let host = self.net.hosts[machine], let report = host.report else { continue }
            try self.checkTimeline(of: machine, host, report)
            if self.isForeseeable { try self.checkLeader(of: machine, host, report) }
            try self.checkRivals(of: machine, host, report)
            try self.checkPeers(of: machine, host, report)
            try self.checkEtcd(of: machine, host)
        }
    }

    func expect(_ holds: Bool, _ what: @autoclosure () -> String) throws {
        guard !holds else { return }
        let machines = self.net.hosts.sorted { $0.key < $1.key }.map { machine, host in
            let leadership = host.node?.leadership
            return "\(machine): \(host.voter.name), leader \(leadership?.leader ?? "none"), \(host.view.committed), "
                + "timeline \(host.timeline?.high ?? 0), voters \(host.disk?.voters.voters.map(\.name) ?? []), "
                + "links \(host.links.values.sorted()), revoked \(self.revocations(of: host).sorted()), "
                + "refused \(host.view.refused), \(host.node == nil ? "stopped" : host.node?.waiting ?? "")"
        }
        throw LifeWorld.Disagreement(description: (["not true: \(what()), after"] + self.log + machines).joined(separator: "\n"))
    }

    func votersUp(around machine: Int) -> Set<String> {
        guard let host = self.net.hosts[machine], let voters = host.disk?.voters else { return [] }
        let side = (host.links.values + [machine]).compactMap { self.net.hosts[$0] }
        return Set(side.filter { $0.timeline == host.timeline && voters.contains($0.voter) }.map(\.voter.name))
    }

    private func revocations(of host: Host) -> Set<String> { self.revoked.subtracting(host.records.names(of: .worker)) }

    /// No machine loses a revocation by itself, so neither does a living majority.
    mutating func checkRevocations() throws {
        for (machine, host) in self.net.hosts.sorted(by: { $0.key < $1.key }) where host.disk?.cluster != nil {
            let hasConsented = self.timelines[host.installation].map { $0 != host.timeline } ?? true
            let now = self.revocations(of: host)
            if let earlier = self.held[machine], !hasConsented {
                try self.expect(earlier.isSubset(of: now), "machine \(machine) keeps \(earlier.subtracting(now)) revoked")
            }
            self.held[machine] = now
        }
    }

    private mutating func checkTimeline(of machine: Int, _ host: Host, _ report: TimelineReport) throws {
        guard let earlier = self.timelines.updateValue(host.timeline, forKey: host.installation), earlier != host.timeline,
            self.net.etcd == nil
        else { return }
        try self.expect(
            self.consents[host.installation, default: []].contains(host.timeline), "machine \(machine) gives way only when asked")
        if !report.isOnlyVoter { self.situations.insert(.survivorFollowed) }
    }

    private mutating func checkLeader(of machine: Int, _ host: Host, _ report: TimelineReport) throws {
        guard let expected = self.expectations[host.timeline] else { return }
        if report.hasLeader {
            try self.expect(expected.revoked.isDisjoint(with: host.records.names(of: .worker)), "revocations hold")
            try self.expect(
                Set(host.disk?.voters.voters.map(\.name) ?? []) == expected.voters, "the voters are \(expected.voters)")
            try self.expect(report.committed.ballot.term > expected.earlierTerm || self.hadWrongClock, "the term has grown")
            self.highestTerm = max(self.highestTerm, report.committed.ballot.term)
        } else if host.verdict.suspension == nil {
            let up = self.votersUp(around: machine).intersection(expected.voters)
            let isLearner = expected.voters.count == 1 && !report.isOnlyVoter
            try self.expect(up.count * 2 <= expected.voters.count || isLearner, "the majority of machine \(machine) leads")
        }
    }

    /// The servers of other timelines.
    private mutating func checkRivals(of machine: Int, _ host: Host, _ report: TimelineReport) throws {
        let expected = self.expectations[host.timeline]
        let others = self.net.neighbours(of: machine).filter { self.net.hosts[$0]?.timeline != host.timeline }
        try self.expect(host.verdict.suspension == nil || report.isLoneRestore, "only a restored controller stands back")
        if others.isEmpty { try self.expect(host.verdict.suspension == nil, "machine \(machine) goes on when it is alone") }
        try self.expect(
            host.verdict.revokedElsewhere.isSubset(of: self.revoked), "machine \(machine) refuses only revoked workers")
        for other in others {
            guard let peer = self.net.hosts[other], let rival = peer.report else { continue }
            let isDialled = self.net.dials(machine, other) || self.net.dials(other, machine)
            guard isDialled || (report.isLoneRestore && expected?.origin == other) else { continue }
            if !isDialled { self.situations.insert(.originFound) }
            if self.isForeseeable, report.hasLeader {
                try self.expect(expected?.removed.contains(peer.voter) != true, "the removed machine \(other) stops serving")
            }
            if report.isLoneRestore, rival.isLoneRestore { self.situations.insert(.copiesMet) }
            if rival.hasLeader { try self.checkMeeting(of: machine, host, with: rival) }
        }
        if let removed = expected?.removed,
            self.net.hosts.values.contains(where: { removed.contains($0.voter) && $0.records.hasRemoved($0.voter) })
        {
            self.situations.insert(.removedReturned)
        }
    }

    private mutating func checkMeeting(of machine: Int, _ host: Host, with rival: TimelineReport) throws {
        guard let report = host.report else { return }
        try self.expect(host.verdict.status != nil, "machine \(machine) reports the split")
        guard report.isLoneRestore else { return }
        try self.expect(!report.hasLeader, "machine \(machine) stands back for \(rival.name)")
        self.situations.insert(.stoodBack)
        guard rival.timeline?.id == report.timeline?.parent, self.isForeseeable else { return }
        let revoked = self.expectations[rival.timeline?.id]?.revoked.intersection(host.records.names(of: .worker)) ?? []
        try self.expect(revoked.isSubset(of: host.verdict.revokedElsewhere), "machine \(machine) refuses \(revoked)")
        if !revoked.isEmpty { self.situations.insert(.revokedElsewhere) }
    }

    /// The linked servers of the same timeline have one leader and one state, or say that they have not.
    private mutating func checkPeers(of machine: Int, _ host: Host, _ report: TimelineReport) throws {
        if self.isForeseeable { try self.expect(report.refused.isEmpty, "machine \(machine) refuses no leader without cause") }
        guard host.node?.leadership.role == .leader else { return }
        for other in host.links.values.sorted() {
            guard let peer = self.net.hosts[other], peer.timeline == host.timeline, peer.verdict.suspension == nil else {
                continue
            }
            let leads = peer.node?.leadership.role == .leader
            guard leads || self.revocations(of: peer) != self.revocations(of: host) else {
                if self.log.last?.hasPrefix("revert machine \(other) ") == true { self.situations.insert(.revertedAndCaughtUp) }
                continue
            }
            try self.expect(
                !peer.records.history.contains(host.records.history.latest),
                "machine \(machine), which is only behind machine \(other), gives way")
            try self.expect(
                host.verdict.status != nil && peer.verdict.status != nil,
                "machines \(machine) and \(other) report that they differ")
            self.situations.insert(leads ? .twoLeadersReported : .forkReported)
        }
    }

    private mutating func checkEtcd(of machine: Int, _ host: Host) throws {
        guard let head = self.net.etcd?.disk.contents.head, self.isEtcdIntact, self.net.reachesEtcd(machine),
            host.verdict.suspension == nil
        else { return }
        try self.expect(host.view.committed.ballot == head.position.ballot, "machine \(machine) has the state of an intact etcd")
        if host.voter.id != host.installation { self.situations.insert(.restoredBesideEtcd) }
    }
}
