import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import Identity
import Provisioning
import Support
import TunnelWire

@testable import Recovery
@testable import TunnelServer

/// A tired operator restores any backup on any machine, at any time, and answers every question with yes.
struct MistakeWorld {
    private typealias Host = SimulatedControllers.Host

    /// What the operator expects of one timeline.
    private struct History {
        var voters: Set<String>
        /// The revocations that were acknowledged.
        var revoked: Set<String> = []
        /// The highest term of any leader before it began.
        var earlierTerm: UInt64 = 0
    }

    enum Situation: CaseIterable {
        case refused, survivorFollowed, stoodBack, copiesMet, revokedElsewhere, undone, removed
    }

    private(set) var situations: Set<Situation> = []
    private var net: SimulatedControllers
    private var histories: [WireID?: History] = [nil: History(voters: ["c1"])]
    /// The timeline that each installation was last seen on.
    private var timelines: [WireID: WireID?] = [:]
    /// The installations that a question about lost revocations has named, with the timelines that they may follow.
    private var consents: [WireID: Set<WireID?>] = [:]
    /// What each restored machine was before.
    private var beforeRestore: [Int: Host?] = [:]
    private var backups: [[UInt8]] = []
    private var highestTerm: UInt64 = 0
    private var log: [String] = []

    init(seed: UInt64) throws {
        self.net = SimulatedControllers(seed: seed)
        self.install("c1", on: 1)
        self.net.hosts[1]?.isFounder = true
        self.net.start(1)
        self.net.run(seconds: 3)
        let key = AuthenticationKey(tokenID: "00000001", revealed: Array(repeating: 1, count: 32))
        let record = MachineRecord(key: key, since: self.net.time)
        _ = self.net.administer(
            .write((1...9).map { RecordWrite(key: "worker/w\($0)", expected: nil, value: record.bytes) }), at: 1)
        for machine in 2...3 {
            try self.backUp(1)
            try self.join(machine, at: 1)
        }
        try self.backUp(2)
        try self.revoke(at: 3)
        try self.check()
    }

    mutating func step() throws {
        let machine = Int.random(in: 1...4, using: &self.net.rng)
        let other = Int.random(in: 1...4, using: &self.net.rng)
        let before = self.log.count
        switch Int.random(in: 0..<100, using: &self.net.rng) {
        case 0..<10: try self.revoke(at: machine)
        case 10..<15: try self.backUp(machine)
        case 15..<25: try self.join(other, at: machine)
        case 25..<31: try self.remove("c\(other)", at: machine)
        case 31..<43: self.loseDisk(machine)
        case 43..<51: self.stopOrStart(machine)
        case 51..<67:
            self.net.cutOff = self.net.cutOff.isEmpty ? [machine, other] : []
            self.log.append("cut off: \(self.net.cutOff.sorted())")
        case 67..<84: try self.restore(on: [machine])
        case 84..<94: try self.restore(on: Set([machine, other]).sorted())
        default: self.undo(machine)
        }
        guard self.log.count > before else { return }
        self.net.run(seconds: 15)
        try self.check()
    }

    // MARK: Commands

    private mutating func install(_ name: String, on machine: Int, installation: WireID? = nil) {
        self.net.stop(machine)
        let voter = Voter(name: name, id: .random(using: &self.net.rng))
        self.net.hosts[machine] = Host(voter: voter, installation: installation ?? voter.id)
    }

    private func ledHost(_ machine: Int) -> Host? {
        self.net.hosts[machine].flatMap { $0.node?.leadership.leader == nil ? nil : $0 }
    }

    private mutating func commit(at machine: Int, _ operation: (inout RecordTransaction) -> Void) throws {
        guard let node = self.net.hosts[machine]?.node else { return }
        var transaction = RecordTransaction(
            node.records, voters: Set(node.leadership.voters.voters.map(\.name)), now: self.net.time)
        operation(&transaction)
        let outcome = self.net.administer(.write(transaction.writes), at: machine)
        try self.expect(outcome == .done, "a write with a leader: \(String(describing: outcome))")
    }

    private mutating func revoke(at machine: Int) throws {
        guard let host = self.ledHost(machine), let name = host.records.names(of: .worker).first else { return }
        self.log.append("revoke \(name) on machine \(machine)")
        try self.commit(at: machine) { _ = $0.revoke(name) }
        self.histories[host.timeline]?.revoked.insert(name)
    }

    private mutating func backUp(_ machine: Int) throws {
        guard let host = self.net.hosts[machine], let state = host.disk, state.cluster != nil else { return }
        let place = Machine(hostName: host.voter.name, usesSystemd: false)
        self.backups.append(try ClusterBackup(of: host.voter.name, state: state, on: place, at: self.net.time).bytes)
    }

    private mutating func join(_ machine: Int, at inviter: Int) throws {
        let name = "c\(machine)"
        guard self.net.hosts[machine] == nil, let host = self.ledHost(inviter),
            self.net.neighbours(of: machine).contains(inviter),
            !self.net.hosts.values.contains(where: { $0.voter.name == name })
        else { return }
        self.log.append("\(name) joins machine \(inviter)")
        self.install(name, on: machine)
        self.net.start(machine)
        self.net.run(seconds: 4)
        // Between two sides of a split, it may have followed the other.
        guard self.net.hosts[machine]?.timeline == host.timeline, self.net.hosts[machine]?.disk?.cluster != nil else { return }
        try self.addVoter(name, at: inviter)
    }

    private mutating func addVoter(_ name: String, at machine: Int) throws {
        guard let host = self.ledHost(machine) else { return }
        let outcome = self.net.administer(.addVoter(name), at: machine)
        try self.expect(outcome == .done, "\(name) gets a vote: \(String(describing: outcome))")
        try self.commit(at: machine) { $0.reinstate(controller: name, installation: WireID(high: 1, low: 1)) }
        self.histories[host.timeline]?.voters.insert(name)
    }

    private mutating func remove(_ name: String, at machine: Int) throws {
        guard let host = self.ledHost(machine), host.voter.name != name, let voters = self.histories[host.timeline]?.voters,
            voters.contains(name), voters.contains(host.voter.name)
        else { return }
        self.log.append("remove \(name) on machine \(machine)")
        let former = RemovalPlan(name: name, own: host.voter.name, view: host.view).formerController(isFinal: true)
        let keepsMajority = self.votersUp(around: machine).subtracting([name]).count * 2 > voters.count - 1
        let outcome = self.net.administer(.removeVoter(name), at: machine)
        try self.expect((outcome == .done) == keepsMajority, "a removal is refused only to keep the majority")
        guard keepsMajority else { return }
        try self.commit(at: machine) { _ = $0.retire(controller: name, as: former) }
        self.histories[host.timeline]?.voters.remove(name)
        self.net.run(seconds: 2)
        try self.expect(self.net.hosts[machine]?.view.members.first { $0.name == name } == nil, "it is not listed")
        self.situations.insert(.removed)
    }

    private mutating func loseDisk(_ machine: Int) {
        guard self.net.hosts[machine] != nil else { return }
        self.log.append("machine \(machine) loses its disk")
        self.net.stop(machine)
        self.net.hosts[machine] = nil
        self.beforeRestore[machine] = nil
    }

    private mutating func stopOrStart(_ machine: Int) {
        guard let host = self.net.hosts[machine] else { return }
        self.log.append("\(host.node == nil ? "start" : "stop") machine \(machine)")
        if host.node == nil { self.net.start(machine) } else { self.net.stop(machine) }
    }

    /// As with a playbook, all have written their state before the first one starts.
    private mutating func restore(on machines: [Int]) throws {
        let number = Int.random(in: self.backups.indices, using: &self.net.rng)
        let backup = try ClusterBackup(parsing: self.backups[number], name: "backup")
        var restored: [Int] = []
        for machine in machines {
            do throws(SetupError) {
                let name = try self.write(backup, on: machine)
                self.log.append("restore backup \(number) on machine \(machine) as \(name)")
                restored.append(machine)
            } catch {
                self.situations.insert(.refused)
            }
        }
        for machine in restored { self.net.start(machine) }
    }

    private mutating func write(_ backup: ClusterBackup, on machine: Int) throws(SetupError) -> String {
        let old = self.net.hosts[machine]
        var decision = RestoreDecision(backup: backup)
        if let old {
            let stored = old.disk.flatMap { $0.cluster == nil ? nil : (id: old.voter.id, state: $0) }
            decision.local = .init(
                name: old.voter.name, stored: stored, installation: old.installation, isLed: self.ledHost(machine) != nil)
        }
        let name = old?.voter.name ?? (Bool.random(using: &self.net.rng) ? backup.controller : "c\(machine)")
        // The probe knows only the addresses of the time.
        let probed = self.net.neighbours(of: machine).filter { decision.state.voters.voter(named: "c\($0)") != nil }
        let survivors = probed.compactMap { self.net.hosts[$0] }.filter { $0.disk?.cluster != nil }.map { host in
            let leader = host.node?.leadership.leader.map(Survivor.Leader.named) ?? Survivor.Leader.none
            return Survivor(name: host.voter.name, address: "host:1", installation: host.installation, leader: leader)
        }
        try decision.checkMachine()
        try decision.checkCluster(survivors)
        let questions = try decision.consequences(as: name, with: survivors)

        self.net.stop(machine)
        self.beforeRestore.updateValue(self.net.hosts[machine], forKey: machine)
        self.install(name, on: machine, installation: old?.installation)
        guard let voter = self.net.hosts[machine]?.voter else { return name }
        var restoration = Restoration(voter: voter, time: self.net.time)
        restoration.isFromBackup = !decision.usesOwnState
        restoration.others = RestoreDecision.formerControllers(at: [:], survivors: survivors)
        self.net.hosts[machine]?.disk = decision.state.restored(by: restoration)
        let timeline = self.net.hosts[machine]?.timeline
        self.histories[timeline] = History(voters: [name], earlierTerm: self.highestTerm)
        for host in (probed + [machine]).compactMap({ self.net.hosts[$0] })
        where questions.contains(where: { $0.contains(host.voter.name) && $0.contains("revocations") }) {
            self.consents[host.installation, default: []].insert(timeline)
        }
        return name
    }

    private mutating func undo(_ machine: Int) {
        guard let host = self.net.hosts[machine], host.disk?.voters.voters == [host.voter],
            let old = self.beforeRestore.removeValue(forKey: machine)
        else { return }
        self.log.append("undo the restore on machine \(machine)")
        self.net.stop(machine)
        self.net.hosts[machine] = old
        self.timelines[host.installation] = nil
        self.net.start(machine)
        self.situations.insert(.undone)
    }

    // MARK: Checking

    private func votersUp(around machine: Int) -> Set<String> {
        guard let host = self.net.hosts[machine], let voters = host.disk?.voters else { return [] }
        let side = (host.links.values + [machine]).compactMap { self.net.hosts[$0] }
        return Set(side.filter { $0.timeline == host.timeline && voters.contains($0.voter) }.map(\.voter.name))
    }

    private mutating func check() throws {
        for machine in self.net.running {
            guard let host = self.net.hosts[machine], let report = host.report, let history = self.histories[host.timeline] else {
                continue
            }
            if let earlier = self.timelines.updateValue(host.timeline, forKey: host.installation), earlier != host.timeline {
                try self.expect(
                    self.consents[host.installation, default: []].contains(host.timeline),
                    "machine \(machine) gives way only when asked")
                if !report.isOnlyVoter { self.situations.insert(.survivorFollowed) }
            }
            if report.hasLeader {
                try self.expect(history.revoked.isDisjoint(with: host.records.names(of: .worker)), "revocations hold")
                try self.expect(
                    Set(host.disk?.voters.voters.map(\.name) ?? []) == history.voters, "the voters are \(history.voters)")
                try self.expect(report.committed.ballot.term > history.earlierTerm, "the term has grown")
                self.highestTerm = max(self.highestTerm, report.committed.ballot.term)
            } else if host.verdict.suspension == nil {
                let up = self.votersUp(around: machine).intersection(history.voters)
                try self.expect(
                    up.count * 2 <= history.voters.count || history.voters.count == 1 && !report.isOnlyVoter,
                    "the majority of machine \(machine) leads")
            }
            try self.checkRivals(of: machine, host, report)
        }
    }

    private mutating func checkRivals(of machine: Int, _ host: Host, _ report: TimelineReport) throws {
        let rivals = self.net.neighbours(of: machine).compactMap { self.net.hosts[$0]?.report }.filter {
            $0.timeline?.id != host.timeline
        }
        try self.expect(host.verdict.suspension == nil || report.isLoneRestore, "only a restored controller stands back")
        if rivals.isEmpty { try self.expect(host.verdict.suspension == nil, "machine \(machine) goes on when it is alone") }
        if report.isLoneRestore, rivals.contains(where: \.isLoneRestore) { self.situations.insert(.copiesMet) }
        for rival in rivals where rival.hasLeader {
            try self.expect(host.verdict.status != nil, "machine \(machine) reports the split")
            guard report.isLoneRestore else { continue }
            try self.expect(!report.hasLeader, "machine \(machine) stands back for \(rival.name)")
            self.situations.insert(.stoodBack)
            guard rival.timeline?.id == report.timeline?.parent else { continue }
            let revoked = self.histories[rival.timeline?.id]?.revoked.intersection(host.records.names(of: .worker)) ?? []
            try self.expect(revoked.isSubset(of: host.verdict.revokedElsewhere), "machine \(machine) refuses \(revoked)")
            if !revoked.isEmpty { self.situations.insert(.revokedElsewhere) }
        }
    }

    private func expect(_ holds: Bool, _ what: String) throws {
        guard holds else {
            throw LifeWorld.Disagreement(description: "not true: \(what), after\n" + self.log.joined(separator: "\n"))
        }
    }
}
