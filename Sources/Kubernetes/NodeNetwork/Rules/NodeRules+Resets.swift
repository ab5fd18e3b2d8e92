import Netlink

/// The rules that end a worker's TCP connections which the list selects, and which have begun outside the tunnel: at boot, or before
/// their destination was listed. Their programs redial through the tunnel.
extension NodeRules {
    private static let sshPort: Int = 22
    /// If a connection is older than conntrack, whoever speaks first counts as its initiator. Only the ports then show which end
    /// has called.
    private static let fromServerToCaller: Ruleset.Rule = [
        .transport(.tcp), .sourcePort(PodPorts.serverPorts), .destinationPort(PodPorts.callerPorts),
    ]
    /// NFS clients call from a reserved port.
    private static let fromServerToRPCCaller: Ruleset.Rule = [
        .transport(.tcp), .sourcePort(1_024...PodPorts.serverPorts.upperBound), .destinationPort(665...1_023),
    ]

    /// The conntrack mark of a connection that the worker has opened, and that conntrack takes for one that has come in.
    private var reversedMark: UInt32 { self.input.intercept.mark &+ 0x80 }

    mutating func addResets() {
        let candidates: [Ruleset.Rule] = self.each { family in
            let ownRoute: [Ruleset.Rule] = family.ownRoutes.map { [[.destination(in: $0), .return]] } ?? []
            return ownRoute + [
                [.source(in: family.own), .return],
                [.destination(in: family.listed), .transport(.tcp), .tcpAcknowledgement, .goto("clear_way")],
            ]
        }
        // After interception. With br_netfilter, the hook `forward` also sees what other machines exchange over a bridge.
        self.add(.init("reset_own", .filter, .output, priority: -80, [[self.isLink, .return]] + candidates))
        self.add(.init("reset_forwarded", .filter, .forward, priority: -15, [[.outputBridge, .return]] + candidates))

        let marking: Ruleset.Rule = [.tcpAcknowledgement, .connectionMark(0), .setConnectionMark(self.reversedMark)]
        let reversed: [Ruleset.Rule] = self.each { [[.source(in: $0.listed)] + Self.fromServerToCaller + marking] }
        self.add(.init("picked_up", .filter, .input, priority: -80, [[.confirmed, .return]] + reversed))
        let outgoing = Statement.goto("clear_outgoing")
        self.add(.init("clear_way", [[.answerToMarked(self.reversedMark), outgoing], [.fromResponder, .return], [outgoing]]))

        var kept: [Ruleset.Rule] = [[self.isMarked], [.mark(self.input.intercept.mark)]]
        // These have come in after all, as has the SSH session in which join runs.
        kept += [[.transport(.tcp), .sourcePort(Self.sshPort...Self.sshPort)]]
        kept += [Self.fromServerToCaller, Self.fromServerToRPCCaller]
        // Such a connection shows that the worker has its own way there.
        kept += self.each { $0.matches($0.list.ways.untriedPrograms, "untried") }
        self.add(
            .init(
                "clear_outgoing",
                kept.map { $0 + [.return] } + [[.jump("listed_new")], [self.isMarked, .transport(.tcp), .reject(.tcp)]]))
    }
}
