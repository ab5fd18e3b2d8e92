import Settings
import Testing

@testable import Scenarios

/// Each mistake gives exactly one line, with its position, the problem and a hint.
@Suite("Invalid scenario files") struct InvalidScenarioTests {
    /// The fault on line 2, and the message after its key path.
    static let faults: [(String, String)] = [
        ("{do: kil, who: leader, at: 1s, for: 1s}", "do: there is no fault \"kil\"; write do: kill"),
        ("{do: explode, who: leader, at: 1s}", "do: there is no fault \"explode\"; choose from: change_access, clock, cut"),
        ("{who: leader, at: 1s, for: 1s}", "do: the fault has no action; write do: kill"),
        ("{do: kill, who: lieder, at: 1s, for: 1s}", "who: \"lieder\" is neither a name nor one of any server"),
        ("{do: kill, at: 1s, for: 1s}", "who: the fault has no target; write who: leader"),
        (
            "{do: kill, who: leader, for: 1s}",
            "at: the fault has no time; write one of at: 10s, every: 5s, random: 3s..10s"
        ),
        ("{do: kill, who: leader, at: 1s, every: 2s, for: 1s}", "at: the fault has more than one time: at, every; write one of"),
        ("{do: kill, who: leader, at: 1s, first: 2s, for: 1s}", "first: unknown key; valid keys: at, do, for, who"),
        (
            "{do: kill, who: leader, at: soon, for: 1s}",
            "at: expected a duration from 1ms to 24h, found \"soon\"; use a value such as 5s"
        ),
        ("{do: kill, who: leader, at: 1s, for: 5s..2s}", "for: expected a duration, or a range such as 2s..4s, found \"5s..2s\""),
        ("{do: kill, who: leader, at: 1s, for: 2s..4s..6s}", "for: expected a duration, or a range such as 2s..4s"),
        ("{do: kill, who: leader, at: 1s, for: 2s.4s}", "for: expected a duration, or a range such as 2s..4s"),
        ("{do: kill, who: leader, at: 1s, for: 1s, colour: red}", "colour: unknown key; valid keys: at, do, for, who"),
        (
            "{do: kill, between: [leader, worker-1], at: 1s, for: 1s}",
            "between: kill has no two sides; write who: leader instead"
        ),
        (
            "{do: cut, between: [worker-1], at: 1s, for: 1s}",
            "between: expected two sides, found 1; write between: [worker-1, active]"
        ),
        ("{do: cut, between: [worker-1, leader, active], at: 1s, for: 1s}", "between: expected two sides, found 3"),
        ("{do: cut, between: [worker-1, leder], at: 1s, for: 1s}", "between[1]: \"leder\" is neither a name nor one of"),
        ("{do: cut, who: leader, between: [worker-1, active], at: 1s, for: 1s}", "between: between and who are both given"),
        ("{do: cut, between: worker-1, at: 1s, for: 1s}", "between: expected a list, found \"worker-1\""),
        ("{do: loss, who: leader, at: 1s, for: 1s}", "share: loss requires this key; write share: 10%"),
        ("{do: loss, share: 120%, who: leader, at: 1s, for: 1s}", "share: expected a share such as 10%, found \"120%\""),
        ("{do: hang, part: heart, who: leader, at: 1s, for: 1s}", "part: expected one of loop, control, found \"heart\""),
        ("{do: clock, rate: 10, who: leader, at: 1s, for: 1s}", "rate: expected a number from 0.5 to 2.0, found 10"),
    ]

    @Test("in a fault", arguments: faults)
    func aFaultIsWrong(_ fault: String, _ message: String) throws {
        let text = "title: A title\nfaults: [\(fault)]\nexpectations: {failed_new: 0}\n"
        try self.expect(text, "made.yaml:2: faults[0].\(message)")
    }

    /// Faults that the topology or the duration rules out.
    static let impossible: [(String, String)] = [
        ("{do: kill, who: leader, at: 1s}", "kill needs a duration; write for: 2s"),
        ("{do: restart, who: leader, at: 1s, for: 2s}", "restart takes no duration; remove for"),
        (
            "{do: kill, who: controller-7, at: 1s, for: 1s}",
            "there is no controller-7 in this topology; did you mean controller-1?"
        ),
        (
            "{do: kill, who: db-main, at: 1s, for: 1s}",
            "there is no db-main in this topology; choose from: controller-1, controller-2"
        ),
        (
            "{do: cut, who: leader, at: 1s, for: 1s}",
            "cut needs network namespaces; write topology: {network: namespaces}"
        ),
        (
            "{do: hang, part: loop, who: leader, at: 1s, for: 1s}",
            "hang needs a build with fault hooks; write topology: {faults_build: true}"
        ),
        ("{do: fill_disk, who: leader, at: 1s, for: 1s}", "fill_disk needs a disk of limited size; write topology: {disk: 8MiB}"),
        (
            "{do: replace_voter, who: follower, at: 1s}",
            "replace_voter needs a spare server; write topology: {spares: 1}"
        ),
        ("{do: kill, who: etcd leader, at: 1s, for: 1s}", "this topology has no etcd; write topology: {engine: etcd}"),
        ("{do: cut_from_etcd, who: leader, at: 1s, for: 1s}", "this topology has no etcd; write topology: {engine: etcd}"),
        ("{do: drop_fleet, at: 1s, for: 1s}", "drop_fleet needs a fleet; write topology: {fleet: 300}"),
        ("{do: kill, who: leader, at: 59s, for: 2s}", "it cannot end within the duration of 1m, so it is never injected"),
        (
            "{do: kill, who: leader, random: 61s..70s, for: 2s}",
            "it cannot end within the duration of 1m, so it is never injected"
        ),
        (
            "{do: drain, who: worker-1, at: 1s, for: 2s}",
            "drain does not apply to worker-1; write who: a name, or one of any server"
        ),
        ("{do: move, who: each peer, at: 1s}", "move does not apply to each peer; write who: a name, or one of any client"),
        ("{do: upgrade, who: any apiserver, at: 1s}", "upgrade does not apply to any apiserver"),
    ]

    @Test("in the prerequisites of a fault", arguments: impossible)
    func aFaultIsImpossible(_ fault: String, _ message: String) throws {
        let text = "title: A title\nfaults: [{do: kill, who: leader, at: 1s, for: 1s}, \(fault)]\nexpectations: {failed_new: 0}\n"
        try self.expect(text, "made.yaml:2: faults[1]: \(message)")
    }

    /// Whole files.
    static let files: [(String, String)] = [
        ("expectations: {failed_new: 0}", "made.yaml:1: title: a scenario needs a title; write title: what it tests"),
        (
            "title: A",
            "made.yaml:1: expectations: the scenario has no expectation beyond the default ones; write expectations: {failed_new: 0}"
        ),
        ("title: A\nexpectations:", "made.yaml:2: expectations: the scenario has no expectation beyond the default ones"),
        ("title: A\nexpectations: {}", "made.yaml:2: expectations: the scenario has no expectation beyond the default ones"),
        ("title: A\nexpectations: [ports]", "made.yaml:2: expectations: expected a mapping (key: value), found a list"),
        (
            "title: A\nexpectations: {failed_new: few}",
            "made.yaml:2: expectations.failed_new: expected a number, a share such as 1%, 2 per fault, or in_flight, found \"few\""
        ),
        (
            "title: A\nexpectations: {failed_new: 0, portz: kept}",
            "made.yaml:2: expectations.portz: unknown key; did you mean ports?"
        ),
        (
            "title: A\nexpectations: {ports: lost}",
            "made.yaml:2: expectations.ports: expected kept, found \"lost\"; use a value such as kept"
        ),
        (
            "title: A\nexpectations: {slowest_new: 300ms}",
            "made.yaml:2: expectations.slowest_new: it does not cover failed requests; write failed_new: 0 beside it"
        ),
        (
            "title: A\nexpectations: {restarted_within: 5s}",
            "made.yaml:2: expectations.restarted_within: only systemd restarts a process"
        ),
        (
            "title: A\ntraffic: {lists: 0}\nexpectations: {failed_list: 0}",
            "made.yaml:3: expectations.failed_list: this traffic has no list requests; change traffic, or remove the expectation"
        ),
        (
            "title: A\ntraffic: {new: 0, get: 0}\nexpectations: {longest_silence: 1s}",
            "made.yaml:3: expectations.longest_silence: this traffic has no short requests"
        ),
        (
            "title: A\ntraffic: {watches: 0}\nexpectations: {latest_event: 1s}",
            "made.yaml:3: expectations.latest_event: this traffic has no"
        ),
        (
            "title: A\ntopology: {servers: 1}\nexpectations: {leaderless: 1s}",
            "made.yaml:3: expectations.leaderless: a single server"
        ),
        (
            "title: A\nsettle: 3s\nexpectations: {agreement: 5s}",
            "made.yaml:2: settle: it is shorter than agreement, 5s; write settle: 5s"
        ),
        (
            "title: A\ntopology: {engine: etcd, network: namespaces}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.engine: etcd runs on loopback only"
        ),
        (
            "title: A\ntopology: {node_network: true, clients: 3}\nexpectations: {broken: 0}",
            "made.yaml:2: topology.node_network: the node network needs network namespaces; write network: namespaces"
        ),
        (
            "title: A\ntopology: {network: namespaces, node_network: true}\nexpectations: {broken: 0}",
            "made.yaml:2: topology.clients: on the node network, each server's apiserver needs a client that dials it"
        ),
        (
            "title: A\ntopology: {network: namespaces, node_network: true, clients: 3, spares: 1}\nexpectations: {broken: 0}",
            "made.yaml:2: topology.spares: on the node network, the controllers do not change; write spares: 0"
        ),
        ("title: A\nexpectations: {new_ports: 5s}", "made.yaml:2: expectations.new_ports: this traffic has no new_ports"),
        (
            "title: A\ntopology: {servers: 0}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.servers: expected a whole number from 1 to 9"
        ),
        (
            "title: A\ntopology: {network: lan}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.network: expected one of loopback, namespaces"
        ),
        (
            "title: A\ntopology: {round_trip: 40ms}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.round_trip: a delay needs network namespaces; write network: namespaces"
        ),
        (
            "title: A\ntopology: {network: namespaces, supervised: true}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.supervised: systemd services run on loopback only"
        ),
        (
            "title: A\ntopology: {network: namespaces, fleet: 3}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.fleet: a fleet runs on loopback only"
        ),
        (
            "title: A\ntopology: {spares: 1}\nfaults: [{do: replace_voter, who: follower, every: 20s}]\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.spares: 4 voters are replaced, but spares is 1; write spares: 4, or replace fewer"
        ),
        (
            "title: A\ntopology: {network: namespaces}\nfaults: [{do: ring, at: 1s, for: 1s}]\nexpectations: {failed_new: 0}",
            "made.yaml:3: faults[0]: in a ring of 3 servers all are neighbours; write topology: {servers: 5}"
        ),
        (
            "title: A\ntopology: {faults_build: true}\nfaults: [{do: hang, part: loop, who: leader, at: 1s, for: 1s}]\n"
                + "expectations: {failed_new: 0}", "made.yaml:3: faults[0]: hang needs the systemd watchdog"
        ),
        (
            "title: A\ntraffic: {watchs: 3}\nexpectations: {failed_new: 0}",
            "made.yaml:2: traffic.watchs: unknown key; did you mean watches?"
        ),
        ("title: A\ndurations: 3s\nexpectations: {failed_new: 0}", "made.yaml:2: durations: unknown key; did you mean duration?"),
        ("title: A\nfaults: {do: kill}\nexpectations: {failed_new: 0}", "made.yaml:2: faults: expected a list, found a mapping"),
        ("title: A\nfaults: [kill]\nexpectations: {failed_new: 0}", "made.yaml:2: faults[0]: expected a mapping, found \"kill\""),
        (
            "title: A\nwithout: [clean]\nexpectations: {failed_new: 0}",
            "made.yaml:2: without[0]: expected one of no_harm, one_leader_per_term, all_alive, clean_logs, streams_go_on"
        ),
        ("title: A\nstage: {}\nexpectations: {failed_new: 0}", "made.yaml:2: stage: unknown key"),
        (
            "title: A\ntopology: {round_trip: 40ms}\nexpectations: {failed_new: 0}",
            "made.yaml:2: topology.round_trip: a delay needs"
        ),
        (
            "title: A\nexpectations: {slowest_new: 300ms}",
            "made.yaml:2: expectations.slowest_new: it does not cover failed requests"
        ),
        (
            "title: A\nexpectations: {affected_streams: survive}",
            "made.yaml:2: expectations.affected_streams: the scenario has no"
        ),
        ("title: A\nexpectations: {affected_streams: reset 1s}", "made.yaml:2: expectations.affected_streams: expected survive"),
        ("title: A\nexpectations: {handoff: all}\nstreams: {count: 2}", "made.yaml:2: expectations.handoff: it needs streams"),
        ("title: A\nexpectations: {dial_hedges: 5%}", "made.yaml:2: expectations.dial_hedges: it needs slow apiservers"),
        ("title: A\nexpectations: {broken: in_flight}", "made.yaml:2: expectations.broken: in_flight applies to requests"),
        (
            "title: A\ntopology: {apiserver_delay: 1s}\nexpectations: {broken: 0}",
            "made.yaml:2: topology.apiserver_delay: a delay"
        ),
        (
            "title: A\nstreams: {count: 2}\ntopology: {links: 1}\nexpectations: {broken: 0}",
            "made.yaml:2: streams.via: two_servers"
        ),
        (
            "title: A\ntitle: B\nexpectations: {failed_new: 0}",
            "made.yaml:1: \"title\": this key is repeated later in its mapping"
        ),
    ]

    @Test("in a whole file", arguments: files)
    func aFileIsWrong(_ text: String, _ message: String) throws { try self.expect(text, message) }

    private func expect(_ text: String, _ message: String) throws {
        let error = try #require(throws: SettingsError.self) {
            try ScenarioReader.read(text: text, name: "made", file: "made.yaml")
        }
        #expect(error.lines.count == 1 && error.lines[0].hasPrefix(message), "\(error)")
    }
}
