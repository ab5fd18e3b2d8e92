import AdminModel
import Testing

@testable import Scenarios

@Suite("The guard of a running cluster")
struct RunningGuardTests {
    private static let cluster = RunningCluster(
        name: "production-eu", servers: ["one", "two", "three"].map { RunningMember(.server, $0) },
        clients: [RunningMember(.client, "worker")])
    private let guardian = RunningGuard(Self.cluster)

    // MARK: Consent

    @Test("without a terminal only the exact name in --yes is consent")
    func unattended() {
        func consent(_ yes: String?) -> RunningGuard.Consent {
            self.guardian.consent(yes: yes, isTerminal: false) { _ in
                Issue.record("there must be no prompt")
                return "production-eu"
            }
        }
        #expect(consent("production-eu") == .given)
        #expect(
            consent(nil)
                == .refused("cannot ask for confirmation: standard input is not a terminal; pass --yes production-eu to proceed"))
        for wrong in ["", "yes", "production", "production-eu ", "Production-EU", "production-us"] {
            #expect(
                consent(wrong)
                    == .refused("--yes \(wrong) is not the name of this cluster, which is production-eu; nothing was done"))
        }
    }

    @Test("at a terminal the name has to be typed")
    func asked() {
        func consent(_ answer: String?) -> RunningGuard.Consent {
            self.guardian.consent(yes: nil, isTerminal: true) { _ in answer }
        }
        #expect(consent("production-eu") == .given)
        #expect(consent(" production-eu\n") == .given)
        #expect(consent("y") == .refused("that is not production-eu; nothing was done"))
        #expect(consent("") == .refused("that is not production-eu; nothing was done"))
        #expect(consent(nil) == .refused("no answer; nothing was done"))
    }

    @Test("a wrong name in --yes is refused without a prompt")
    func wrongName() {
        let consent = self.guardian.consent(yes: "staging", isTerminal: true) { _ in "production-eu" }
        #expect(consent != .given)
    }

    // MARK: The plan

    private func schedule(_ plans: FaultPlan...) -> [ScheduledFault] {
        var scenario = Scenario(name: "s", title: "t")
        scenario.faults = plans
        return Schedule.make(scenario, duration: .seconds(60), seed: 1)
    }

    @Test("the announcement lists every fault with its target, count and duration")
    func announcement() {
        let lines = self.guardian.announcement(
            of: self.schedule(
                FaultPlan(
                    .stop, .eachServer, .every(.seconds(20), first: .seconds(5)), lasts: .seconds(2) ... .seconds(4), line: 3),
                FaultPlan(.cut, .leader, other: .everyone, .at(.seconds(1)), lasts: .seconds(3) ... .seconds(3), line: 4)),
            title: "Two faults", lasting: .seconds(90))
        #expect(
            lines == [
                "This injects faults into the running cluster production-eu: Two faults",
                "  server one: gotunnel-server.service on this machine", "  server two: gotunnel-server.service on this machine",
                "  server three: gotunnel-server.service on this machine",
                "  client worker: gotunnel-client.service on this machine",
                "Faults, one at a time, over about 90s:", "  3 × stop each server for 2s to 4s",
                "  1 × cut leader from everyone for 3s",
                "Each waits until all servers are ready and have a quorum. Ctrl-C undoes the active fault and stops.",
            ])
    }

    @Test("objects to scenarios that are unsafe for a running cluster")
    func objections() {
        func objections(_ action: FaultAction, _ who: Target) -> [String] {
            self.guardian.objections(to: self.schedule(FaultPlan(action, who, .at(.seconds(1)), line: 7)))
        }
        #expect(objections(.kill, .leader).isEmpty)
        #expect(objections(.kill, .named("worker")).isEmpty)
        #expect(
            objections(.fillDisk, .leader) == [
                "line 7: fill_disk is not allowed on a running cluster: it could affect other processes on the host; use stop"
            ])
        #expect(
            objections(.stop, .allServers) == [
                "line 7: stop all servers: at most one server may be targeted at a time; write each server"
            ])
        #expect(
            objections(.kill, .activeApiserver) == [
                "line 7: kill active apiserver: the apiservers of a running cluster are never targeted"
            ])
        #expect(objections(.kill, .named("four")) == ["line 7: kill four: production-eu has no such server or client"])
        var crowd = Self.cluster
        crowd.clients.append(RunningMember(.client, "worker-2"))
        #expect(
            RunningGuard(crowd).objections(to: self.schedule(FaultPlan(.kill, .allClients, .at(.seconds(1)), line: 7))) == [
                "line 7: kill all clients: at most one client may be targeted at a time; write each client"
            ])
        var alone = Self.cluster
        alone.clients = []
        let plan = FaultPlan(.kill, .anyClient, .at(.seconds(1)), line: 7)
        #expect(
            RunningGuard(alone).objections(to: self.schedule(plan)) == [
                "line 7: kill any client: the cluster file names no clients"
            ])
    }

    @Test("never hits two servers at once, or one that the quorum needs")
    func refusals() {
        func refusal(_ action: FaultAction, _ victims: [String], of servers: [String] = ["one", "two", "three"]) -> String? {
            var cluster = Self.cluster
            cluster.servers = servers.map { RunningMember(.server, $0) }
            return RunningGuard(cluster).refusal(of: ResolvedFault(number: 0, action: action, victims: victims))
        }
        #expect(refusal(.kill, ["one"]) == nil)
        #expect(refusal(.kill, ["worker"]) == nil)
        #expect(refusal(.kill, ["one", "worker"]) == nil)
        #expect(refusal(.kill, ["one", "two"]) == "it would hit 2 servers at once")
        #expect(refusal(.restart, ["one", "two"]) == "it would hit 2 servers at once")
        #expect(refusal(.kill, ["one"], of: ["one", "two"]) == "without one there would be no majority of 2 servers")
        #expect(refusal(.stop, ["one"], of: ["one"]) == "without one there would be no majority of 1 server")
        #expect(refusal(.upgrade, ["one"], of: ["one", "two"]) == nil, "it is handed over")
        #expect(refusal(.kill, ["worker"], of: ["one"]) == nil)
    }

    // MARK: The cluster's state

    private static func view(_ change: (inout [ServerStatus], inout [ClientStatus]) -> Void = { _, _ in }) -> ClusterSnapshot {
        var servers = FakeCluster.statuses(["one", "two", "three"], leader: "two")
        var clients = [FakeCluster.client("worker", servers: ["one", "two"])]
        change(&servers, &clients)
        return ClusterSnapshot(
            servers: servers.map { .init(name: $0.name, status: .server($0), exposures: []) },
            clients: clients.map { .init(name: $0.name, status: .client($0)) })
    }

    @Test("a healthy cluster has no problems")
    func healthy() {
        #expect(Self.view().healthProblems == [])
        let single = ClusterSnapshot(
            servers: [.init(name: "one", status: .server(FakeCluster.single("one")))], clients: [])
        #expect(single.healthProblems == [])
    }

    @Test("each kind of problem is reported")
    func problems() {
        #expect(Self.view { servers, _ in servers[0].ready = false }.healthProblems == ["one is not ready: no reason given"])
        #expect(Self.view { servers, _ in servers[0].draining = true }.healthProblems == ["one is draining"])
        #expect(Self.view { servers, _ in servers[0].peers[0].state = .suspect }.healthProblems == ["one sees two as suspect"])
        #expect(Self.view { _, clients in clients[0].ready = false }.healthProblems == ["worker is not ready: no reason given"])
        #expect(
            Self.view { servers, _ in for index in servers.indices { servers[index].role = .follower } }.healthProblems
                == ["there is no leader, so no quorum"])
        #expect(
            Self.view { servers, _ in
                for index in servers.indices where servers[index].name != "two" { servers[index].leader = nil }
            }.healthProblems
                == ["no quorum: 1 of 3 voters follow two"])
        #expect(
            Self.view { servers, _ in servers[0].term = 99 }.healthProblems == ["there is no leader, so no quorum"],
            "a newer term has begun")
        #expect(
            Self.view { servers, _ in servers[1].voters.append("four") }.healthProblems == [
                "the cluster file omits the voter four"
            ])
        // A voter that lost its disk is still listed, but cannot vote.
        #expect(
            Self.view { servers, _ in servers[2].role = .learner }.healthProblems == [
                "three has no vote: run gotunnelctl cluster add three, or remove it from the cluster file"
            ])
        #expect(Self.view { servers, _ in servers[2].cluster = "beef" }.healthProblems == ["the servers belong to 2 clusters"])
        var silent = Self.view()
        silent.servers[0].status = nil
        silent.servers[0].failure = "no route"
        #expect(silent.healthProblems == ["one does not respond (no route)"])
    }

    @Test("convergence needs healthy members, one leader and the same ports everywhere")
    func disagreements() {
        #expect(Self.view().disagreements == [])
        #expect(Self.view { servers, _ in servers[0].draining = true }.disagreements == ["one is draining"])
        #expect(
            Self.view { servers, _ in servers[0].leader = nil }.disagreements.first?.hasPrefix("the servers do not agree") == true
        )
        var snapshot = Self.view()
        snapshot.servers[1].exposures = [ExposureRow(client: "worker", name: "kubelet", port: 20_001, healthy: true, servers: [])]
        snapshot.servers[2].exposures = nil
        #expect(snapshot.disagreements == ["two and one differ on worker/kubelet at 20001", "three does not list its exposures"])
    }
}
