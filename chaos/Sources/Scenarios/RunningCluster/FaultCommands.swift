import Support
import TestKit
import Workloads

/// The commands that inject a fault into a running cluster and undo it.
struct FaultSteps: Sendable, Equatable {
    /// One per command of `begin`, run just before it: a systemd timer on the host that undoes the fault even if the harness
    /// dies or loses its connection.
    var safeguards: [HostCommand] = []
    var begin: [HostCommand] = []
    var end: [HostCommand] = []
    /// Cancels the safeguards.
    var dismissals: [HostCommand] = []
}

/// Translates faults into commands for a running cluster. Pure.
struct FaultCommands: Sendable {
    let cluster: RunningCluster
    /// Makes the names of this run's timers and nftables tables unique.
    let run: String

    /// How long after a fault's scheduled end the safeguard fires. It exceeds the command timeout, so that a fault cannot start
    /// after its safeguard has fired.
    static let grace = Duration.seconds(20)

    /// - Parameter linked: the servers that a client is linked to, the active one first.
    /// - Throws: if the fault cannot be injected into this cluster.
    func steps(_ fault: ResolvedFault, linked: (String) -> [String] = { _ in [] }) throws -> FaultSteps {
        if let reason = Self.refusal(of: fault.action) { throw TestError(reason) }
        var steps = FaultSteps()
        for name in fault.victims { try self.add(fault, try self.cluster.member(name), linked, to: &steps) }
        return steps
    }

    /// Why a fault is never injected into a running cluster; nil if it is allowed.
    static func refusal(of action: FaultAction) -> String? {
        let reason: String
        switch action {
        case .kill, .stop, .restart, .upgrade, .drain, .move, .cut, .cutOneWay: return nil
        case .killWithDisk: reason = "it would destroy state; use kill"
        case .replaceVoter: reason = "it would change the cluster permanently; use gotunnelctl cluster"
        case .rotateToken: reason = "it would change secrets; rotate tokens as the operations guide describes"
        case .changeAccess: reason = "it would change the settings, the voters and the cluster secret"
        case .reboot: reason = "it would power off a host; use kill"
        case .ring, .flap, .reset: reason = "use cut or cut_one_way"
        case .loss, .rate, .delay: reason = "it would slow down everything else on the host; use cut or cut_one_way"
        case .starve, .exhaustFiles, .fillDisk, .clock: reason = "it could affect other processes on the host; use stop"
        case .hang: reason = "it needs a build with fault hooks; use stop"
        case .cutFromEtcd: reason = "only a test cluster has proxies in front of etcd"
        case .dropFleet: reason = "only a test cluster has a fleet"
        }
        return "\(action.name) is not allowed on a running cluster: \(reason)"
    }

    private func add(
        _ fault: ResolvedFault, _ member: RunningMember, _ linked: (String) -> [String], to steps: inout FaultSteps
    ) throws {
        let unit = member.unit
        switch fault.action {
        case .kill:
            // systemd normally restarts it; the start covers a unit without Restart= or one that hit its start limit.
            self.add(
                to: &steps, fault, on: member, begin: ["systemctl", "kill", "-s", "SIGKILL", unit],
                end: ["systemctl", "start", unit])
        case .stop:
            self.add(
                to: &steps, fault, on: member, begin: ["systemctl", "kill", "-s", "SIGSTOP", unit],
                end: ["systemctl", "kill", "-s", "SIGCONT", unit])
        case .restart: steps.begin.append(HostCommand(member, ["systemctl", "restart", unit]))
        case .upgrade: steps.begin.append(self.control(member, ["upgrade"]))
        case .drain:
            guard member.role == .server else { throw TestError("\(member.name) is a client: only servers are drained") }
            self.add(
                to: &steps, fault, on: member, begin: self.control(member, ["drain"]).words,
                end: self.control(member, ["undrain"]).words)
        case .move: try self.addMove(of: member, linked(member.name), to: &steps)
        case .cut, .cutOneWay: try self.addCut(fault, member, to: &steps)
        default: break
        }
    }

    /// Adds a fault that has to be undone, with its safeguard.
    private func add(to steps: inout FaultSteps, _ fault: ResolvedFault, on host: RunningMember, begin: [String], end: [String]) {
        let name = "gotunnel-chaos-\(self.run)-\(fault.number)-\(steps.safeguards.count)"
        let delay = (fault.lasts ?? .zero) + Self.grace
        steps.safeguards.append(HostCommand(host, Self.safeguard(name, after: delay, end)))
        steps.begin.append(HostCommand(host, begin))
        steps.end.append(HostCommand(host, end))
        steps.dismissals.append(HostCommand(host, ["systemctl", "stop", "\(name).timer"]))
    }

    /// Schedules a command with the host's systemd.
    static func safeguard(_ name: String, after delay: Duration, _ command: [String]) -> [String] {
        [
            "systemd-run", "--quiet", "--collect", "--unit=\(name)", "--on-active=\(delay.wholeMilliseconds)ms",
            "--timer-property=AccuracySec=100ms", "--",
        ] + command
    }

    private func control(_ member: RunningMember, _ words: [String]) -> HostCommand {
        HostCommand(member, [self.cluster.control] + words + ["--socket", member.socket])
    }

    private func addMove(of client: RunningMember, _ linked: [String], to steps: inout FaultSteps) throws {
        guard client.role == .client else { throw TestError("\(client.name) is a server: only clients are moved") }
        guard let from = self.cluster.servers.first(where: { $0.name == linked.first }), let to = linked.dropFirst().first else {
            throw TestError("\(client.name) has no second server to move to")
        }
        steps.begin.append(
            HostCommand(from, [self.cluster.control, "move", "--socket", from.socket, "--", client.name, to]))
    }

    private func addCut(_ fault: ResolvedFault, _ victim: RunningMember, to steps: inout FaultSteps) throws {
        let far = try fault.others.filter { $0 != victim.name }.map(self.cluster.member)
        guard !far.isEmpty else { throw TestError("\(fault.action.name) of \(victim.name) has no far side; add between:") }
        guard fault.lasts != nil else { throw TestError("\(fault.action.name) of \(victim.name) has no duration; add for:") }
        for cut in try LinkCut.cuts(of: victim, from: far, isOneWay: fault.action == .cutOneWay) {
            let table = "gotunnel_chaos_\(self.run)_\(fault.number)_\(steps.safeguards.count)"
            self.add(
                to: &steps, fault, on: cut.host, begin: ["nft", cut.rules(table: table)],
                end: ["nft", "delete", "table", "inet", table])
        }
    }
}
