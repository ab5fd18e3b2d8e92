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

/// A tired operator restores any backup on any machine, reverts any machines to any earlier moment, sets clocks wrong, and answers
/// every question with yes. Every third seed has etcd.
struct MistakeWorld {
    typealias Host = SimulatedControllers.Host

    /// What the operator expects of one timeline, for as long as nothing was reverted.
    struct Expectation {
        var voters: Set<String>
        /// The revocations that were acknowledged.
        var revoked: Set<String> = []
        /// The highest term of any leader before it began.
        var earlierTerm: UInt64 = 0
        /// The machine that made the backup, and the controllers that the backup lists.
        var origin: Int?
        var left: [Voter] = []
        /// Those of them that the operator has removed since.
        var removed: [Voter] = []
    }

    private struct Backup {
        let bytes: [UInt8]
        let machine: Int
        let peers: [ServerName: Int]
    }

    private struct Snapshot {
        let hosts: [Int: Host]
        let etcd: SimulatedEtcd.Disk?
    }

    enum Situation: CaseIterable {
        case refused, survivorFollowed, stoodBack, copiesMet, revokedElsewhere, undone, removed
        case revertedAndCaughtUp, leaderGaveWay, forkReported, twoLeadersReported, removedReturned, originFound,
            restoredBesideEtcd
    }

    var situations: Set<Situation> = []
    private(set) var net: SimulatedControllers
    private(set) var expectations: [WireID?: Expectation] = [nil: Expectation(voters: ["c1"])]
    /// The timeline that each installation was last seen on.
    var timelines: [WireID: WireID?] = [:]
    /// The revocations that each machine was last seen to hold.
    var held: [Int: Set<String>] = [:]
    /// The installations that a question about lost revocations has named, with the timelines that they may follow.
    private(set) var consents: [WireID: Set<WireID?>] = [:]
    /// The workers that joined in the course of the run, and all that were revoked anywhere.
    private(set) var newcomers: Set<String> = []
    private(set) var revoked: Set<String> = []
    private(set) var hasReverted = false
    private(set) var isEtcdIntact = true
    private(set) var hadWrongClock = false
    var highestTerm: UInt64 = 0
    private(set) var log: [String] = []
    /// What each restored machine was before.
    private var beforeRestore: [Int: Host?] = [:]
    private var backups: [Backup] = []
    private var snapshots: [Snapshot] = []
    /// Half of the seeds revert nothing, so that the stricter expectations hold to their end.
    private let reverts: Bool

    init(seed: UInt64) throws {
        self.net = SimulatedControllers(seed: seed)
        self.reverts = seed % 2 == 1
        if seed % 3 == 2 { self.net.etcd = SimulatedEtcd() }
        self.install("c1", on: 1)
        self.net.hosts[1]?.isFounder = true
        self.net.start(1)
        self.net.run(seconds: 6)
        try self.enrol((1...9).map { "w\($0)" }, at: 1)
        for machine in 2...3 {
            self.takeSnapshot()
            try self.backUp(1)
            try self.join(machine, at: 1)
        }
        try self.backUp(2)
        self.takeSnapshot()
        try self.revoke(at: 3)
        try self.check()
        try self.open(with: seed)
    }

    /// Random steps seldom split a cluster before they have ruined it, so most seeds begin with a split.
    private mutating func open(with seed: UInt64) throws {
        switch seed % 8 {
        case 1, 5: try self.revert([1], to: 0, staysApart: true)
        case 3: try self.revert([1, 2], to: 2, staysApart: true)
        case 7:
            self.net.cutOff = [3]
            try self.revert([0, 1, 2], to: 2)
            self.net.run(seconds: 10)
        case 0, 4:
            self.net.cutOff = [1]
            self.loseDisk(1)
            try self.restore(on: [1])
            self.net.run(seconds: 10)
            for name in ["c2", "c3"] where seed % 8 == 4 { try self.remove(name, at: 1) }
            try self.check()
        default: return
        }
        self.net.cutOff = []
        self.net.run(seconds: 16)
        try self.check()
    }

    /// Whether the voters and revocations of each timeline are still one history, which the operator can foresee.
    var isForeseeable: Bool { !self.hasReverted && self.net.etcd == nil }

    mutating func step() throws {
        let machine = Int.random(in: 1...4, using: &self.net.rng)
        let other = Int.random(in: 1...4, using: &self.net.rng)
        let before = self.log.count
        self.takeSnapshot()
        switch Int.random(in: 0..<(self.reverts ? 200 : 120), using: &self.net.rng) {
        case 0..<10, 120..<150: try self.revoke(at: machine)
        case 10..<15: try self.backUp(machine)
        case 15..<25: try self.join(other, at: machine)
        case 25..<37: try self.remove("c\(other)", at: machine)
        case 37..<47: self.loseDisk(machine)
        case 47..<57: self.stopOrStart(machine)
        case 57..<73:
            self.net.cutOff = self.net.cutOff.isEmpty ? [machine, other] : []
            self.log.append("cut off: \(self.net.cutOff.sorted())")
        case 73..<90: try self.restore(on: [machine])
        case 90..<100: try self.restore(on: Set([machine, other]).sorted())
        case 100..<106: self.undo(machine)
        case 106..<113: try self.enrolNewcomer(at: machine)
        case 113..<120: self.setClock(of: machine)
        default:
            try self.revert(Bool.random(using: &self.net.rng) ? [machine] : (0...4).filter { _ in .random(using: &self.net.rng) })
        }
        guard self.log.count > before else { return }
        self.net.run(seconds: 16)
        try self.check()
    }

    // MARK: Commands

    private mutating func install(_ name: String, on machine: Int, installation: WireID? = nil) {
        self.net.stop(machine)
        let voter = Voter(name: name, id: .random(using: &self.net.rng))
        self.net.hosts[machine] = Host(voter: voter, installation: installation ?? voter.id)
        self.held[machine] = nil
    }

    private func ledHost(_ machine: Int) -> Host? {
        self.net.hosts[machine].flatMap { $0.node?.leadership.leader == nil ? nil : $0 }
    }

    /// Returns whether it was acknowledged.
    @discardableResult
    private mutating func administer(_ command: ClusterCommand, at machine: Int) throws -> Bool {
        let outcome = self.net.administer(command, at: machine)
        try self.expect(outcome == .done || !self.isForeseeable, "\(command) with a leader: \(String(describing: outcome))")
        return outcome == .done
    }

    private mutating func commit(at machine: Int, _ operation: (inout RecordTransaction) -> Void) throws {
        guard let node = self.net.hosts[machine]?.node else { return }
        var transaction = RecordTransaction(
            node.records, voters: Set(node.leadership.voters.voters.map(\.name)), now: self.net.clock(of: machine))
        operation(&transaction)
        try self.administer(.write(transaction.writes), at: machine)
    }

    private mutating func enrol(_ names: [String], at machine: Int) throws {
        let key = AuthenticationKey(tokenID: "00000001", revealed: Array(repeating: 1, count: 32))
        let record = MachineRecord(key: key, since: self.net.clock(of: machine))
        try self.administer(
            .write(names.map { RecordWrite(key: "worker/\($0)", expected: nil, value: record.bytes) }), at: machine)
    }

    private mutating func enrolNewcomer(at machine: Int) throws {
        guard self.ledHost(machine) != nil else { return }
        let name = "new\(self.newcomers.count)"
        self.log.append("\(name) joins machine \(machine)")
        self.newcomers.insert(name)
        try self.enrol([name], at: machine)
    }

    private mutating func revoke(at machine: Int) throws {
        guard let host = self.ledHost(machine),
            let name = host.records.names(of: .worker).filter({ !self.newcomers.contains($0) }).randomElement(
                using: &self.net.rng)
        else { return }
        self.log.append("revoke \(name) on machine \(machine)")
        self.revoked.insert(name)
        try self.commit(at: machine) { _ = $0.revoke(name) }
        self.expectations[host.timeline]?.revoked.insert(name)
    }

    private mutating func backUp(_ machine: Int) throws {
        guard let host = self.net.hosts[machine], let state = host.disk, state.cluster != nil,
            !host.records.hasRemoved(host.voter)
        else { return }
        let place = Machine(hostName: host.voter.name, usesSystemd: false)
        let backup = ClusterBackup(of: host.voter.name, state: state, on: place, at: self.net.clock(of: machine))
        self.backups.append(Backup(bytes: try backup.bytes, machine: machine, peers: host.peers))
    }

    private mutating func join(_ machine: Int, at inviter: Int) throws {
        let name = "c\(machine)"
        guard self.net.hosts[machine] == nil, let host = self.ledHost(inviter),
            self.net.neighbours(of: machine).contains(inviter),
            !self.net.hosts.values.contains(where: { $0.voter.name == name })
        else { return }
        self.log.append("\(name) joins machine \(inviter)")
        self.install(name, on: machine)
        self.net.hosts[machine]?.peers = [host.voter.name: inviter]
        self.net.start(machine)
        self.net.run(seconds: 6)
        // Between two sides of a split, it may have followed the other.
        guard self.net.hosts[machine]?.timeline == host.timeline, self.net.hosts[machine]?.disk?.cluster != nil else { return }
        try self.addVoter(name, at: inviter)
    }

    private mutating func addVoter(_ name: String, at machine: Int) throws {
        guard let host = self.ledHost(machine), try self.administer(.addVoter(name), at: machine) else { return }
        try self.commit(at: machine) { $0.reinstate(controller: name) }
        self.expectations[host.timeline]?.voters.insert(name)
        self.expectations[host.timeline]?.left.removeAll { $0.name == name }
        self.expectations[host.timeline]?.removed.removeAll { $0.name == name }
    }

    private mutating func remove(_ name: String, at machine: Int) throws {
        guard let host = self.ledHost(machine), host.voter.name != name, let voters = host.disk?.voters,
            voters.contains(host.voter)
        else { return }
        let left = self.expectations[host.timeline]?.left.first { $0.name == name }
        guard voters.voter(named: name) != nil || left != nil else { return }
        self.log.append("remove \(name) on machine \(machine)")
        let former = RemovalPlan(name: name, own: host.voter.name, view: host.view).formerController(isFinal: true)
        if voters.voter(named: name) != nil {
            let keepsMajority = self.votersUp(around: machine).subtracting([name]).count * 2 > voters.voters.count - 1
            let isDone = self.net.administer(.removeVoter(name), at: machine) == .done
            try self.expect(isDone == keepsMajority || !self.isForeseeable, "a removal is refused only to keep the majority")
            guard isDone else { return }
        }
        try self.commit(at: machine) { _ = $0.retire(controller: name, as: former) }
        self.expectations[host.timeline]?.voters.remove(name)
        if let left, host.view.members.allSatisfy({ $0.name != name }) { self.expectations[host.timeline]?.removed.append(left) }
        self.net.run(seconds: 3)
        try self.expect(
            self.net.hosts[machine]?.view.members.first { $0.name == name } == nil || !self.isForeseeable, "it is not listed")
        self.situations.insert(.removed)
    }

    private mutating func setClock(of machine: Int) {
        let hours = [-8, 0, 8].randomElement(using: &self.net.rng) ?? 0
        self.log.append("the clock of machine \(machine) is wrong by \(hours) h")
        self.net.clockErrors[machine] = Int64(hours)
        self.hadWrongClock = true
    }

    private mutating func takeSnapshot() { self.snapshots.append(Snapshot(hosts: self.net.hosts, etcd: self.net.etcd?.disk)) }

    /// Machine 0 is etcd. Each machine may get its network late, and reboot before that.
    private mutating func revert(_ machines: [Int], to moment: Int? = nil, staysApart: Bool = false) throws {
        let number = moment ?? Int.random(in: self.snapshots.indices, using: &self.net.rng)
        if staysApart { self.net.cutOff = Set(machines) }
        let snapshot = self.snapshots[number]
        self.hasReverted = true
        if machines.contains(0), let disk = snapshot.etcd {
            self.log.append("revert etcd to moment \(number)")
            self.net.etcd?.revert(to: disk)
            self.isEtcdIntact = false
        }
        for machine in machines {
            guard var host = snapshot.hosts[machine] else { continue }
            self.net.stop(machine)
            host.node = nil
            host.links = [:]
            self.net.hosts[machine] = host
            self.timelines[host.installation] = nil
            self.held[machine] = nil
            self.beforeRestore[machine] = nil
            if Bool.random(using: &self.net.rng) { self.net.offline.insert(machine) }
            self.log.append("revert machine \(machine) to moment \(number); offline: \(self.net.offline.contains(machine))")
            self.net.start(machine)
        }
        let late = self.net.offline.sorted()
        for _ in 0..<Int.random(in: 0...3, using: &self.net.rng) {
            self.net.run(seconds: 4)
            for machine in late { self.net.stop(machine) }
            for machine in late { self.net.start(machine) }
        }
        self.net.run(seconds: 4)
        if let machine = late.first, Bool.random(using: &self.net.rng) { try self.revoke(at: machine) }
        try self.checkRevocations()
        self.net.offline = []
        guard staysApart else { return }
        self.net.run(seconds: 6)
        try self.revoke(at: machines[0])
    }

    private mutating func loseDisk(_ machine: Int) {
        guard self.net.hosts[machine] != nil else { return }
        self.log.append("machine \(machine) loses its disk")
        self.net.stop(machine)
        self.net.hosts[machine] = nil
        self.held[machine] = nil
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
        var restored: [Int] = []
        for machine in machines {
            do {
                let name = try self.write(self.backups[number], on: machine)
                self.log.append("restore backup \(number) of machine \(self.backups[number].machine) on \(machine) as \(name)")
                restored.append(machine)
            } catch is SetupError {
                self.situations.insert(.refused)
            }
        }
        for machine in restored { self.net.start(machine) }
        guard self.net.etcd != nil, !restored.isEmpty else { return }
        // As `restore` does, which fills an empty prefix in this way.
        self.net.run(seconds: 12)
        for machine in restored where self.ledHost(machine) == nil {
            if self.net.administer(.bootstrap, at: machine) == .done { self.isEtcdIntact = false }
        }
    }

    private mutating func write(_ source: Backup, on machine: Int) throws -> String {
        let backup = try ClusterBackup(parsing: source.bytes, name: "backup")
        let old = self.net.hosts[machine]
        var facts = RestoreFacts(backup: backup)
        if let old {
            let stored = old.disk.flatMap { $0.cluster == nil ? nil : (id: old.voter.id, state: $0) }
            facts.local = .init(
                name: old.voter.name, stored: stored, installation: old.installation, isLed: self.ledHost(machine) != nil)
        }
        // On another machine, the name of the backup's controller stands for a moved address.
        let name = old?.voter.name ?? (Bool.random(using: &self.net.rng) ? backup.controller : "c\(machine)")
        facts.name = .success(name)
        // The probe knows only the addresses of the time.
        let known = (old?.peers ?? [:]).merging(source.peers) { $1 }.merging([backup.controller: source.machine]) { $1 }
        let probed = self.net.neighbours(of: machine).filter(known.values.contains)
        facts.survivors = probed.compactMap { peer in
            guard let host = self.net.hosts[peer], host.disk?.cluster != nil else { return nil }
            return Survivor(
                name: host.voter.name, address: SimulatedControllers.address(of: peer).text, installation: host.installation,
                leader: host.node?.leadership.leader.map(Survivor.Leader.named) ?? .none, timeline: host.timeline)
        }
        let decision = try RestoreDecision(facts)

        self.net.stop(machine)
        self.beforeRestore.updateValue(self.net.hosts[machine], forKey: machine)
        self.install(name, on: machine, installation: old?.installation)
        guard let voter = self.net.hosts[machine]?.voter else { return name }
        let restoration = decision.restoration(
            as: voter, at: max(backup.time, self.net.clock(of: machine)),
            knowing: known.mapValues { [SimulatedControllers.address(of: $0)] })
        self.net.hosts[machine]?.disk = facts.latestState.written(by: restoration)
        self.net.hosts[machine]?.peers = old?.peers ?? [:]
        let timeline = self.net.hosts[machine]?.timeline
        self.expectations[timeline] = Expectation(
            voters: [name], earlierTerm: self.highestTerm, origin: source.machine,
            left: facts.latestState.voters.voters.filter { $0.name != name })
        for host in (probed + [machine]).compactMap({ self.net.hosts[$0] })
        where decision.questions.contains(where: { $0.contains(host.voter.name) && $0.contains("revocations") }) {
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
        self.held[machine] = nil
        self.net.start(machine)
        self.situations.insert(.undone)
    }
}
