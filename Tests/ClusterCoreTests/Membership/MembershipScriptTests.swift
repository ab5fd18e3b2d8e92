import ClusterAPI
import Support
import Testing
import TunnelWire

@testable import ClusterCore

@Suite("One server's membership, step by step")
struct MembershipScriptTests {
    // MARK: Probes

    @Test("A member is probed every half second; its answer ends the probe")
    func probing() {
        var script = MembershipScript("a", with: ["b"])
        for round in 1...4 {
            script.run(to: round * 500 + 10)
            let pings = script.take().pings(to: "b")
            #expect(pings.count == 1)
            script.hear(.ack(sequence: pings[0], updates: []), from: "b")
        }
        #expect(script.state("b") == .alive)
        #expect(script.take().isEmpty)
    }

    @Test("A ping is answered with its sequence number")
    func answer() {
        var script = MembershipScript("a", with: ["b"])
        script.run(to: 400)
        script.hear(.ping(sequence: 77, updates: []), from: "b")
        #expect(script.take().sent(to: "b").contains { if case .ack(77, _) = $0 { true } else { false } })
    }

    @Test("An unanswered ping starts indirect probes after 250 ms, and a member that they reach is alive")
    func indirect() {
        var script = MembershipScript("a", with: ["b", "c", "d"])
        script.run(to: 500)
        for name in ["c", "d"] { script.hear(.ack(sequence: 0, updates: []), from: name) }
        _ = script.take()
        script.run(to: 749)
        #expect(script.take().requests(about: "b").isEmpty)
        script.run(to: 750)
        let requests = script.take().requests(about: "b")
        #expect(requests.keys.sorted() == ["c", "d"])
        script.hear(.indirectAck(sequence: requests["d"] ?? 0, target: "b", updates: []), from: "d")
        for name in ["c", "d"] { script.hear(.gossip(updates: []), from: name) }
        script.run(to: 999)
        #expect(script.state("b") == .alive)
    }

    @Test("An answer to an older request proves nothing")
    func staleHelp() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.run(to: 760)
        let sequence = script.take().requests(about: "b")["c"] ?? 0
        script.hear(.indirectAck(sequence: sequence + 1_000, target: "b", updates: []), from: "c")
        script.run(to: 1_001)
        #expect(script.state("b") == .suspect)
    }

    @Test("A silent member is suspected after 0.5 s and dead 2 s later, or 1 s later with confirmations")
    func silence() {
        for confirmed in [false, true] {
            var script = MembershipScript("a", with: ["b", "c", "d"])
            script.run(to: 500)
            for end in stride(from: 510, through: 3_300, by: 10) {
                for name in ["c", "d"] { script.hear(.gossip(updates: []), from: name) }
                if confirmed, end == 1_100 { script.hear(memberUpdate("b", .suspect(by: ["c", "d"])), from: "c") }
                script.run(to: end)
                let expected: MemberView.State = end < 1_000 ? .alive : end < (confirmed ? 2_000 : 3_000) ? .suspect : .dead
                #expect(script.state("b") == expected, "at \(end), confirmed \(confirmed)")
            }
            let told = script.take().sent(to: "c").flatMap(\.updates).first {
                if case .dead = $0.status { $0.name == "b" } else { false }
            }
            #expect(told?.status == .dead(forgetIn: 86_400_000))
        }
    }

    // MARK: Refutation

    @Test("A suspicion of this server is refuted to all peers with a higher counter")
    func refutation() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.hear(memberUpdate("a", .suspect(by: ["c"]), counter: 4), from: "b")
        #expect(script.membership.own == Incarnation(generation: 1, counter: 5))
        let actions = script.take()
        for name in ["b", "c"] {
            #expect(actions.told(name, of: "a") == memberUpdate("a", counter: 5))
        }
        script.hear(memberUpdate("a", .dead(forgetIn: 1), counter: 4), from: "b")
        #expect(script.membership.own.counter == 5, "an old update changes nothing")
        script.hear(memberUpdate("a", .dead(forgetIn: 1), counter: 5), from: "b")
        #expect(script.membership.own.counter == 6)
    }

    @Test("A refutation ends a suspicion; the same incarnation does not revive a dead member")
    func overriding() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.hear(memberUpdate("b", .suspect(by: ["c"])), from: "c")
        #expect(script.state("b") == .suspect)
        script.hear(memberUpdate("b"), from: "c")
        #expect(script.state("b") == .suspect)
        script.hear(memberUpdate("b", counter: 1), from: "c")
        #expect(script.state("b") == .alive)
        script.unlink("b", .announced)
        script.hear(memberUpdate("b", .dead(forgetIn: 1_000), counter: 1), from: "c")
        script.hear(memberUpdate("b", counter: 1), from: "c")
        #expect(script.state("b") == .dead)
        script.hear(memberUpdate("b", counter: 2), from: "c")
        #expect(script.state("b") == .alive)
    }

    @Test("Any message from a member ends a local suspicion, and the member is told so that it can refute")
    func messageFromMember() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.run(to: 1_100)
        #expect(script.state("b") == .suspect)
        _ = script.take()
        script.hear(.gossip(updates: []), from: "b")
        #expect(script.state("b") == .alive)
        #expect(script.take().told("b", of: "b")?.status == .suspect(by: ["a"]))
    }

    @Test("Another server's suspicion stays until it is refuted, but does not kill a member that answers")
    func othersSuspicion() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.hear(memberUpdate("b", .suspect(by: ["c"])), from: "c")
        for end in stride(from: 100, through: 6_000, by: 100) {
            script.run(to: end)
            for name in ["b", "c"] { script.hear(.gossip(updates: []), from: name) }
        }
        #expect(script.state("b") == .suspect)
        #expect(script.take().told("b", of: "b")?.status == .suspect(by: ["c"]))
    }

    @Test("A partitioned server reports all others dead: a member that answers here is only suspected")
    func deathsOfTheReturning() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.hear(memberUpdate("b", .dead(forgetIn: 60_000)), from: "c")
        let actions = script.take()
        #expect(script.state("b") == .suspect && actions.changes.map(\.state) == [.suspect])
        #expect(actions.pings(to: "b").count == 1 && actions.told("b", of: "b")?.status == .suspect(by: ["c"]))
        script.hear(memberUpdate("b", counter: 1), from: "b")
        #expect(script.state("b") == .alive)
        // A repeated report does not kill it either.
        script.hear(memberUpdate("b", .dead(forgetIn: 60_000)), from: "c")
        #expect(script.state("b") == .alive)
    }

    @Test("A reported death is accepted if the member is unlinked, silent for two rounds or already suspect")
    func deathsThatAreBelieved() {
        for how in 0..<3 {
            var script = MembershipScript("a", with: ["b", "c"])
            switch how {
            case 0: script.unlink("b", .announced)
            case 1: script.sleep(to: 1_001)
            default: script.hear(memberUpdate("b", .suspect(by: ["c"])), from: "c")
            }
            script.hear(memberUpdate("b", .dead(forgetIn: 60_000)), from: "c")
            #expect(script.state("b") == .dead, "\(how)")
        }
    }

    @Test("A dead member that sends a message is told that it is dead")
    func deadSpeaks() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.unlink("b", .announced)
        script.hear(memberUpdate("b", .dead(forgetIn: 5_000)), from: "c")
        _ = script.take()
        script.hear(.gossip(updates: []), from: "b")
        #expect(script.take().told("b", of: "b")?.status == .dead(forgetIn: 5_000))
        #expect(script.state("b") == .dead)
    }

    @Test("A dead member with a link is probed, and so learns that it was declared dead")
    func deadIsProbed() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.unlink("b", .announced)
        script.hear(memberUpdate("b", .dead(forgetIn: 60_000)), from: "c")
        script.link("b")
        _ = script.take()
        script.run(to: 510)
        let actions = script.take()
        #expect(actions.pings(to: "b").count == 1)
        #expect(actions.told("b", of: "b")?.status == .dead(forgetIn: 59_500))
        script.unlink("b", .silent)
        script.run(to: 3_000)
        #expect(script.take().pings(to: "b").isEmpty)
    }

    // MARK: Crash detection

    @Test("A broken link starts a suspicion, a dial and indirect probes; the member is dead if all of them fail")
    func crashCheck() {
        var script = MembershipScript("a", with: ["b", "c", "d"])
        script.run(to: 100)
        script.unlink("b", .broken)
        let actions = script.take()
        #expect(actions.contains(.dial("b")))
        #expect(script.state("b") == .suspect)
        #expect(actions.told("c", of: "b")?.status == .suspect(by: ["a"]))
        let requests = actions.requests(about: "b")
        #expect(requests.keys.sorted() == ["c", "d"])
        for name in ["c", "d"] {
            script.hear(.indirectNack(sequence: requests[name] ?? 0, target: "b", hasLink: false, updates: []), from: name)
            #expect(script.state("b") == .suspect)
        }
        script.refuse("b")
        #expect(script.state("b") == .dead)
        #expect(script.take().told("d", of: "b")?.status == .dead(forgetIn: 86_400_000))
    }

    @Test("If some helpers do not answer, the crash check waits 150 ms")
    func crashCheckWindow() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.run(to: 100)
        script.unlink("b", .broken)
        script.refuse("b")
        script.run(to: 249)
        #expect(script.state("b") == .suspect)
        script.run(to: 250)
        #expect(script.state("b") == .dead)
    }

    @Test("Without helpers a refused dial is enough; a broken link alone is not")
    func crashCheckWithTwoServers() {
        var script = MembershipScript("a", with: ["b"])
        script.run(to: 100)
        script.unlink("b", .broken)
        script.run(to: 400)
        #expect(script.state("b") == .suspect)
        script.refuse("b")
        #expect(script.state("b") == .dead)
    }

    @Test("A broken link does not kill a member that other servers can reach")
    func crashCheckRefuted() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.run(to: 100)
        script.unlink("b", .broken)
        let sequence = script.take().requests(about: "b")["c"] ?? 0
        script.refuse("b")
        script.hear(.indirectAck(sequence: sequence, target: "b", updates: []), from: "c")
        #expect(script.state("b") == .alive)
        script.run(to: 400)
        #expect(script.state("b") == .alive)
    }

    @Test("A first refused dial triggers a second; refusals are ignored while there is a link")
    func refusedOnly() {
        var script = MembershipScript("a", with: ["b"])
        script.refuse("b")
        #expect(script.state("b") == .alive)
        script.hear(.gossip(updates: [memberUpdate("c")]), from: "b")
        script.refuse("c")
        #expect(script.state("c") == .suspect)
        #expect(script.take().contains(.dial("c")))
        script.refuse("c")
        script.run(to: 151)
        #expect(script.state("c") == .dead)
    }

    @Test("A new link ends the crash check")
    func relinked() {
        var script = MembershipScript("a", with: ["b"])
        script.unlink("b", .broken)
        script.link("b")
        #expect(script.state("b") == .alive)
        script.run(to: 400)
        #expect(script.state("b") == .alive)
    }

    @Test("An announced close starts no crash check; a silent link counts as a failed probe")
    func endings() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.unlink("b", .announced)
        #expect(script.state("b") == .alive)
        script.unlink("c", .silent)
        #expect(script.state("c") == .suspect)
    }

    // MARK: Indirect probes

    @Test("A helper pings the target and reports an ack or a nack")
    func pendingProbes() {
        var script = MembershipScript("a", with: ["b", "c"])
        script.hear(.pingRequest(sequence: 50, target: "c", updates: []), from: "b")
        let sequence = script.take().pings(to: "c").first ?? 0
        script.hear(.ack(sequence: sequence &- 1, updates: []), from: "c")
        #expect(script.take().sent(to: "b").isEmpty, "another ping's answer")
        script.hear(.ack(sequence: sequence, updates: []), from: "c")
        #expect(script.take().answers(to: "b") == [.indirectAck(sequence: 50, target: "c", updates: [])])

        script.hear(.pingRequest(sequence: 51, target: "c", updates: []), from: "b")
        script.run(to: 200)
        #expect(script.take().answers(to: "b").contains(.indirectNack(sequence: 51, target: "c", hasLink: true, updates: [])))

        script.hear(.pingRequest(sequence: 52, target: "c", updates: []), from: "b")
        script.unlink("c", .announced)
        #expect(script.take().answers(to: "b") == [.indirectNack(sequence: 52, target: "c", hasLink: false, updates: [])])
        script.hear(.pingRequest(sequence: 53, target: "c", updates: []), from: "b")
        #expect(script.take().answers(to: "b") == [.indirectNack(sequence: 53, target: "c", hasLink: false, updates: [])])
    }

    // MARK: Local health

    @Test("A server that was paused past a suspicion's deadline does not declare the member dead at once")
    func pauseGrace() {
        for sleep in [1_030, 1_200, 1_900, 9_000] {
            var script = MembershipScript("a", with: ["b"])
            script.run(to: 1_100)
            #expect(script.state("b") == .suspect)
            script.sleep(to: sleep + 1_000)
            script.timer()
            #expect(script.state("b") == .suspect, "slept until \(sleep + 1_000)")
            script.run(to: sleep + 1_050)
            #expect(script.state("b") == .suspect)
            script.run(to: sleep + 12_000)
            #expect(script.state("b") == .dead)
        }
    }

    @Test("A slightly late timer postpones declaring a member dead, a bounded number of times")
    func deadTimerGrace() {
        var script = MembershipScript("a", with: ["b"])
        script.run(to: 1_990)
        script.sleep(to: 2_030)
        script.timer()
        #expect(script.state("b") == .suspect)
        var postponed = 0
        while script.state("b") == .suspect, postponed < 20, let deadline = script.membership.deadline {
            script.sleep(to: Int((deadline - moment(0)).wholeMilliseconds) + 40)
            script.timer()
            postponed += 1
        }
        #expect(script.state("b") == .dead)
    }

    @Test("A server that was paused during a probe does not suspect the member on resuming")
    func pausedProbe() {
        var script = MembershipScript("a", with: ["b"])
        script.run(to: 600)
        script.sleep(to: 1_600)
        script.timer()
        #expect(script.state("b") == .alive)
        script.hear(.ack(sequence: 1, updates: []), from: "b")
        script.run(to: 1_650)
        #expect(script.state("b") == .alive)
    }

    @Test("A stalled server gives others more time, and less again once it is healthy")
    func health() {
        var script = MembershipScript("a", with: ["b"])
        for end in [1_200, 2_900, 4_900] {
            script.sleep(to: end)
            script.timer()
        }
        let late = script.membership.multiplier
        #expect(late > 1)
        script.hear(.ack(sequence: 0, updates: []), from: "b")
        #expect(script.membership.multiplier == late - 1)
        for end in stride(from: 5_000, through: 20_000, by: 20) {
            script.run(to: end)
            script.hear(.gossip(updates: []), from: "b")
        }
        #expect(script.membership.multiplier == 1)
    }

    @Test("Live helpers that send no nack show that this server receives late")
    func missingNacks() {
        for talks in [false, true] {
            var script = MembershipScript("a", with: ["b", "c"])
            script.run(to: 500)
            script.hear(.gossip(updates: []), from: "c")
            script.run(to: 800)
            if talks { script.hear(.gossip(updates: []), from: "c") }
            script.run(to: 1_000)
            #expect(script.state("b") == .suspect)
            #expect(script.membership.multiplier == (talks ? 2 : 1))
        }
    }
}
