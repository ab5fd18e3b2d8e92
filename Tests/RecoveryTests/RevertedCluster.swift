import AdminModel
import ClusterAPI
import ClusterCore
import ClusterRecords
import Support
import Testing
import TunnelWire

@testable import TunnelServer

/// Controllers c1, c2, … with the workers w1 to w3, whose disks a test copies and puts back.
struct RevertedCluster {
    struct Snapshot {
        let disks: [Int: StoredState?]
        let etcd: SimulatedEtcd.Disk?
    }

    var net: SimulatedControllers
    let machines: [Int]

    init(voters: Int, learners: Int = 0, engine: EngineKind = .embedded, seed: UInt64) throws {
        self.net = SimulatedControllers(seed: seed)
        self.machines = Array(1...voters + learners)
        if engine == .etcd { self.net.etcd = SimulatedEtcd() }
        for machine in self.machines {
            let voter = Voter(name: "c\(machine)", id: .random(using: &self.net.rng))
            var host = SimulatedControllers.Host(voter: voter, installation: voter.id)
            host.isFounder = machine == 1
            if machine > 1 { host.peers = ["c1": 1] }
            self.net.hosts[machine] = host
            self.net.start(machine)
            self.net.run(seconds: 6)
            if machine == 1 { for name in ["w1", "w2", "w3"] { try self.enrol(name, at: 1) } }
            if machine > 1, machine <= voters { try self.administer(.addVoter(voter.name), at: 1) }
        }
    }

    var snapshot: Snapshot { Snapshot(disks: self.net.hosts.mapValues(\.disk), etcd: self.net.etcd?.disk) }
    var leaders: [Int] { self.net.running.filter { self.net.hosts[$0]?.node?.leadership.role == .leader } }
    var term: UInt64 { self.net.hosts.values.compactMap { $0.node?.leadership.term }.max() ?? 0 }
    var reportingSplit: [Int] { self.net.running.filter { self.net.hosts[$0]?.verdict.status != nil } }

    /// Those that the running server admits.
    func workers(at machine: Int) -> [String] { self.net.hosts[machine]?.node?.records.names(of: .worker).sorted() ?? [] }

    mutating func administer(_ command: ClusterCommand, at machine: Int) throws {
        let outcome = self.net.administer(command, at: machine)
        try #require(outcome == .done)
        self.net.run(seconds: 2)
    }

    mutating func enrol(_ name: String, at machine: Int) throws {
        try self.administer(.write([RecordWrite(key: "worker/\(name)", expected: nil, value: [1])]), at: machine)
    }

    mutating func revoke(_ name: String, at machine: Int) throws {
        try self.administer(.write([RecordWrite(key: "worker/\(name)", expected: [1], value: nil)]), at: machine)
    }

    /// Stops every server. etcd goes back with the machines.
    mutating func revert(_ machines: [Int], to snapshot: Snapshot) {
        for machine in self.machines { self.net.stop(machine) }
        for machine in machines { self.net.hosts[machine]?.disk = snapshot.disks[machine] ?? nil }
        if let disk = snapshot.etcd { self.net.etcd?.revert(to: disk) }
    }

    mutating func start(_ machines: [Int], thenWait seconds: Int = 20) {
        for machine in machines { self.net.start(machine) }
        self.net.run(seconds: seconds)
    }

    /// The running servers have these workers, keep their leader, and take a change.
    mutating func expectWhole(with workers: [String], sourceLocation: SourceLocation = #_sourceLocation) throws {
        let (term, copies) = (self.term, self.net.copies)
        self.net.run(seconds: 40)
        #expect(self.term == term && self.net.copies == copies, "nothing goes back and forth", sourceLocation: sourceLocation)
        #expect(self.reportingSplit == [], sourceLocation: sourceLocation)
        try #require(self.leaders.count == 1, sourceLocation: sourceLocation)
        for machine in self.net.running { #expect(self.workers(at: machine) == workers, sourceLocation: sourceLocation) }
        try self.enrol("z", at: self.leaders[0])
        for machine in self.net.running { #expect(self.workers(at: machine) == workers + ["z"], sourceLocation: sourceLocation) }
    }
}
