import Testing

@testable import Scenarios

@Suite("Schedules and targets") struct ScheduleTests {
    private func scenario(_ plans: FaultPlan...) -> Scenario {
        var scenario = Scenario(name: "made", title: "Made up")
        scenario.faults = plans
        return scenario
    }

    @Test func theSameSeedGivesTheSameScheduleAndAnotherSeedAnother() {
        let plan = FaultPlan(.kill, .anyServer, .random(.seconds(1)...(.seconds(9))), lasts: .seconds(1)...(.seconds(2)))
        let make = { (seed: UInt64) in Schedule.make(self.scenario(plan), duration: .seconds(600), seed: seed) }
        #expect(make(7) == make(7) && make(7) != make(8) && make(7).count > 60)
        for (one, next) in zip(make(7), make(7).dropFirst()) {
            #expect(next.at - one.at >= .seconds(1) && next.at - one.at <= .seconds(9))
            #expect(one.lasts.map { $0 >= .seconds(1) && $0 <= .seconds(2) } == true)
        }
    }

    @Test func addingAFaultDoesNotMoveTheOthers() {
        let plan = FaultPlan(.kill, .anyServer, .random(.seconds(1)...(.seconds(9))), lasts: .seconds(1)...(.seconds(2)))
        let further = FaultPlan(.stop, .leader, .every(.seconds(7), first: .zero), lasts: .seconds(1)...(.seconds(1)))
        let alone = Schedule.make(self.scenario(plan), duration: .seconds(60), seed: 1).map(\.at)
        let both = Schedule.make(self.scenario(plan, further), duration: .seconds(60), seed: 1)
        #expect(both.filter { $0.name == "kill" }.map(\.at) == alone)
        #expect(both.map(\.number) == Array(both.indices) && both.map(\.at) == both.map(\.at).sorted())
    }

    @Test func aLongerRunHasMoreFaultsAtTheSameIntervals() {
        let plan = FaultPlan(.kill, .leader, .every(.seconds(5), first: .seconds(1)), lasts: .seconds(2)...(.seconds(2)))
        let times = { (length: Int) in Schedule.make(self.scenario(plan), duration: .seconds(length), seed: 1).map(\.at) }
        #expect(times(20) == [1, 6, 11, 16].map { .seconds($0) })
        #expect(times(120).count == 24 && Array(times(120).prefix(4)) == times(20))
    }

    @Test func aFaultThatCannotEndInTimeIsOmitted() {
        let plan = FaultPlan(.stop, .leader, .every(.seconds(5), first: .seconds(1)), lasts: .seconds(4)...(.seconds(4)))
        #expect(Schedule.make(self.scenario(plan), duration: .seconds(14), seed: 1).map(\.at) == [1, 6].map { .seconds($0) })
        #expect(Schedule.make(self.scenario(plan), duration: .seconds(2), seed: 1).isEmpty)
    }

    // MARK: Targets

    private static let candidates = TargetCandidates(
        servers: ["controller-1", "controller-2", "controller-3"], clients: ["worker-1", "worker-2"],
        apiservers: ["apiserver-1", "apiserver-2", "apiserver-3"])

    private func selection(
        _ who: Target, by action: FaultAction = .kill, other: Target? = nil, faulted: [String] = [], draw: UInt64 = 0,
        candidates: TargetCandidates = Self.candidates, plan index: Int = 0, roundRobin: inout RoundRobin
    ) -> TargetResolver.Selection {
        let plan = FaultPlan(action, who, other: other, .at(.zero), lasts: .seconds(1)...(.seconds(1)), line: 5)
        return TargetResolver.resolve(
            ScheduledFault(number: 0, plan: plan, at: .zero, lasts: .seconds(1), draw: draw, planIndex: index),
            candidates: candidates,
            view: SyntheticRun.view(0), faulted: faulted, roundRobin: &roundRobin)
    }

    @Test func rolesResolveFromTheCurrentView() {
        var roundRobin = RoundRobin()
        #expect(self.selection(.leader, roundRobin: &roundRobin).victims == ["controller-3"])
        #expect(self.selection(.active, roundRobin: &roundRobin).victims == ["controller-2"])
        #expect(self.selection(.activeApiserver, roundRobin: &roundRobin).victims == ["apiserver-2"])
        for draw in 0..<10 {
            #expect(self.selection(.follower, draw: UInt64(draw), roundRobin: &roundRobin).victims != ["controller-3"])
        }
    }

    @Test func initiallyActiveIsChosenOnce() {
        var roundRobin = RoundRobin()
        #expect(self.selection(.initiallyActive, roundRobin: &roundRobin).victims == ["controller-2"])
        roundRobin.initiallyActive = "controller-1"
        #expect(self.selection(.initiallyActive, roundRobin: &roundRobin).victims == ["controller-1"])
    }

    @Test func eachIsRoundRobin() {
        var roundRobin = RoundRobin()
        let names = (0..<6).flatMap { _ in self.selection(.eachPeer, roundRobin: &roundRobin).victims }
        #expect(names == Self.candidates.servers + Self.candidates.clients + ["controller-1"])
        // Every plan has its own position.
        #expect(self.selection(.eachPeer, plan: 1, roundRobin: &roundRobin).victims == ["controller-1"])
        #expect(self.selection(.eachPeer, roundRobin: &roundRobin).victims == ["controller-2"])
    }

    @Test func anyPrefersAProcessWithoutAFault() {
        var roundRobin = RoundRobin()
        for draw in UInt64(0)..<30 {
            let selection = self.selection(.anyServer, by: .stop, faulted: ["worker-1"], draw: draw, roundRobin: &roundRobin)
            #expect(Self.candidates.servers.contains(selection.victims.first ?? ""))
            #expect(
                self.selection(.anyClient, faulted: ["worker-1"], draw: draw, roundRobin: &roundRobin).victims == ["worker-2"])
        }
        #expect(
            self.selection(.anyClient, faulted: ["worker-1", "worker-2"], roundRobin: &roundRobin).reason?.contains("already")
                == true)
    }

    @Test func aMissingTargetSkipsTheFault() {
        var roundRobin = RoundRobin()
        let plan = FaultPlan(.kill, .leader, .at(.zero), lasts: .seconds(1)...(.seconds(1)))
        let fault = ScheduledFault(number: 0, plan: plan, at: .zero, lasts: .seconds(1), draw: 0)
        let selection = TargetResolver.resolve(
            fault, candidates: Self.candidates, view: nil, faulted: [], roundRobin: &roundRobin)
        #expect(selection == TargetResolver.Selection(victims: [], reason: "there is no leader now"))
        let serverOnly = TargetCandidates(servers: ["controller-1"], clients: [], apiservers: [])
        #expect(self.selection(.anyClient, candidates: serverOnly, roundRobin: &roundRobin).victims.isEmpty)
        #expect(self.selection(.anyApiserver, candidates: serverOnly, roundRobin: &roundRobin).victims.isEmpty)
    }

    @Test func anApiserverIsThatOfTheServerWithItsNumber() {
        var roundRobin = RoundRobin()
        // controller-1 was replaced by controller-4, which has no apiserver of its own here.
        let candidates = TargetCandidates(
            servers: ["controller-2", "controller-3", "controller-4"], clients: ["worker-1"],
            apiservers: ["apiserver-1", "apiserver-2", "apiserver-3"])
        #expect(self.selection(.activeApiserver, candidates: candidates, roundRobin: &roundRobin).victims == ["apiserver-2"])
    }

    @Test func noVictimHasTwoFaultsAndAMajorityRemains() {
        var roundRobin = RoundRobin()
        #expect(self.selection(.leader, faulted: ["controller-3"], roundRobin: &roundRobin).victims.isEmpty)
        #expect(self.selection(.leader, faulted: ["controller-1"], roundRobin: &roundRobin).reason?.contains("majority") == true)
        // Naming all servers is deliberate; a client or a lossy link costs no server.
        #expect(self.selection(.allServers, roundRobin: &roundRobin).victims.count == 3)
        #expect(self.selection(.anyClient, faulted: ["controller-1"], roundRobin: &roundRobin).victims.count == 1)
        #expect(
            self.selection(.leader, by: .loss(0.1), faulted: ["controller-1"], roundRobin: &roundRobin).victims == [
                "controller-3"
            ])
        // A server without its apiserver cannot serve traffic.
        #expect(self.selection(.leader, faulted: ["apiserver-1"], roundRobin: &roundRobin).victims.isEmpty)
        #expect(self.selection(.leader, faulted: ["apiserver-3"], roundRobin: &roundRobin).victims == ["controller-3"])
        #expect(self.selection(.allApiservers, roundRobin: &roundRobin).victims.count == 3)
        // A ring cuts links of every server, so all must be healthy.
        #expect(self.selection(.allServers, by: .ring, faulted: ["controller-1"], roundRobin: &roundRobin).victims.isEmpty)
        #expect(self.selection(.allServers, by: .ring, faulted: ["worker-1"], roundRobin: &roundRobin).victims.count == 3)
    }

    @Test func everyoneExcludesTheVictim() {
        var roundRobin = RoundRobin()
        let selection = self.selection(.leader, by: .cut, other: .everyone, roundRobin: &roundRobin)
        #expect(selection.victims == ["controller-3"])
        #expect(Set(selection.others) == Set(Self.candidates.servers + Self.candidates.clients).subtracting(["controller-3"]))
    }
}
