/// The processes that a fault can target.
package struct TargetCandidates: Sendable, Equatable {
    package var servers: [String]
    package var clients: [String]
    package var apiservers: [String]
    /// The members of etcd, and its leader if a fault asks for that.
    package var etcd: [String] = []
    package var etcdLeader: String?

    package init(servers: [String], clients: [String], apiservers: [String]) {
        self.servers = servers
        self.clients = clients
        self.apiservers = apiservers
    }

    /// A server's apiserver, or an apiserver's server: they share their number.
    func partner(of name: String) -> String? {
        let others = self.servers.contains(name) ? self.apiservers : self.apiservers.contains(name) ? self.servers : []
        return others.first { Self.number($0) == Self.number(name) }
    }

    private static func number(_ name: String) -> Substring? { name.split(separator: "-").last }
}

/// The round-robin position of each plan with an `each …` target.
package struct RoundRobin: Sendable {
    private var positions: [Int: Int] = [:]
    /// What `initially active` stands for, from the first fault on.
    var initiallyActive: String?

    package init() {}

    mutating func next(_ plan: Int, of count: Int) -> Int {
        let turn = self.positions[plan, default: 0]
        self.positions[plan] = turn + 1
        return count > 0 ? turn % count : 0
    }
}

/// Picks the victims of a fault. Pure.
package enum TargetResolver {
    package struct Selection: Sendable, Equatable {
        package var victims: [String]
        /// The far side of a two-sided fault.
        package var others: [String]
        /// Why there is no victim.
        package var reason: String?

        package init(victims: [String], others: [String] = [], reason: String? = nil) {
            self.victims = victims
            self.others = others
            self.reason = reason
        }
    }

    /// A fault that makes its victim unavailable is skipped if the victim has a fault already, or if it would leave no majority
    /// of servers (with their apiservers) untouched, unless it names all of them: a test of single failures must not become a
    /// test of quorum loss by chance. A ring has no redundant link, so it needs every server untouched.
    ///
    /// - Parameter faulted: the victims of the active faults.
    package static func resolve(
        _ fault: ScheduledFault, candidates: TargetCandidates, view: ClusterView?, faulted: [String], roundRobin: inout RoundRobin
    ) -> Selection {
        roundRobin.initiallyActive = roundRobin.initiallyActive ?? view?.clients.first?.active
        let victims = self.names(fault.plan.who, fault, candidates, view, faulted, &roundRobin)
        guard !victims.isEmpty else { return Selection(victims: [], reason: "there is no \(fault.plan.who.name) now") }
        let others = fault.plan.other.map { other in
            var none = RoundRobin()
            none.initiallyActive = roundRobin.initiallyActive
            return self.names(other, fault, candidates, view, [], &none).filter { !victims.contains($0) }
        }
        if fault.plan.other != nil, others?.isEmpty ?? true {
            return Selection(victims: [], reason: "the far side is empty")
        }
        if fault.plan.action.makesUnavailable {
            if let one = victims.first(where: { faulted.contains($0) }) {
                return Selection(victims: [], reason: "\(one) already has a fault")
            }
            if self.leavesNoMajority(victims, fault.plan.who, candidates, faulted) {
                return Selection(victims: [], reason: "it would leave no majority of servers")
            }
        } else if case .ring = fault.plan.action, let one = candidates.servers.first(where: { faulted.contains($0) }) {
            return Selection(victims: [], reason: "\(one) already has a fault")
        }
        return Selection(victims: victims, others: others ?? [])
    }

    private static func leavesNoMajority(
        _ victims: [String], _ who: Target, _ candidates: TargetCandidates, _ faulted: [String]
    ) -> Bool {
        func touched(_ names: [String]) -> Set<String> {
            Set(names.compactMap { candidates.servers.contains($0) ? $0 : candidates.partner(of: $0) })
        }
        let more = touched(victims)
        guard !more.isEmpty, candidates.servers.count > 2, who != .allServers, who != .allApiservers else { return false }
        let left = candidates.servers.count - touched(faulted).union(more).count
        return left * 2 <= candidates.servers.count
    }

    private static func names(
        _ target: Target, _ fault: ScheduledFault, _ candidates: TargetCandidates, _ view: ClusterView?, _ faulted: [String],
        _ roundRobin: inout RoundRobin
    ) -> [String] {
        func one(_ names: [String]) -> [String] {
            // Prefer those without a fault.
            let free = names.filter { !faulted.contains($0) }
            let choice = free.isEmpty ? names : free
            return choice.isEmpty ? [] : [choice[Int(fault.draw % UInt64(choice.count))]]
        }
        func inTurn(_ names: [String], _ roundRobin: inout RoundRobin) -> [String] {
            names.isEmpty ? [] : [names[roundRobin.next(fault.planIndex, of: names.count)]]
        }
        let active = view?.clients.first?.active.flatMap { candidates.servers.contains($0) ? $0 : nil }
        switch target {
        case .named(let name): return [name]
        case .anyServer: return one(candidates.servers)
        case .anyClient: return one(candidates.clients)
        case .anyApiserver: return one(candidates.apiservers)
        case .eachServer: return inTurn(candidates.servers, &roundRobin)
        case .eachClient: return inTurn(candidates.clients, &roundRobin)
        case .eachApiserver: return inTurn(candidates.apiservers, &roundRobin)
        case .eachPeer: return inTurn(candidates.servers + candidates.clients, &roundRobin)
        case .allServers: return candidates.servers
        case .allClients: return candidates.clients
        case .allApiservers: return candidates.apiservers
        case .leader: return view?.leader.map { [$0] } ?? []
        case .follower: return one(candidates.servers.filter { $0 != view?.leader })
        case .active: return active.map { [$0] } ?? []
        case .initiallyActive: return roundRobin.initiallyActive.map { [$0] } ?? []
        case .activeApiserver: return active.flatMap { candidates.partner(of: $0) }.map { [$0] } ?? []
        case .everyone: return candidates.servers + candidates.clients
        case .etcdLeader: return candidates.etcdLeader.map { [$0] } ?? []
        case .etcdMajority:
            let survivor = one(candidates.etcd)
            return candidates.etcd.filter { !survivor.contains($0) }
        }
    }
}
