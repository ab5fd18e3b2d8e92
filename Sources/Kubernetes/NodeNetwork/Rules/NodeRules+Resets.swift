import Netlink

/// The rules that end a worker's TCP connections which the list selects, and which have begun outside the tunnel: at boot, or before
/// their destination was listed. Their programs redial through the tunnel.
extension NodeRules {
    private static let sshPort: Int = 22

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

        var kept: [Ruleset.Rule] = [[self.isMarked], [.fromResponder], [.mark(self.input.intercept.mark)]]
        // If a connection is older than conntrack, whoever speaks first counts as its initiator. Only the ports then show one that
        // has come in, such as the SSH session in which join runs.
        kept.append([.transport(.tcp), .sourcePort(Self.sshPort...Self.sshPort)])
        let ephemeral: Int = PodPorts.firstEphemeralPort
        kept.append([.transport(.tcp), .sourcePort(1...(ephemeral - 1)), .destinationPort(ephemeral...65_535)])
        // Such a connection shows that the worker has its own way there.
        kept += self.each { $0.matches($0.list.ways.untriedPrograms, "untried") }
        self.add(
            .init(
                "clear_way",
                kept.map { $0 + [.return] } + [[.jump("listed_new")], [self.isMarked, .transport(.tcp), .reject(.tcp)]]))
    }
}
