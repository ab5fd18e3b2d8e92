import AdminModel
import Netlink
import Settings

/// Says how far a probe has come, and what has stopped it, from the reports of the machines on its path. Pure.
struct TraceVerdict: Equatable, Sendable {
    /// The machines that were asked to trace a probe.
    struct Evidence {
        /// This machine comes first.
        var reports: [(machine: String, report: TraceReport)] = []
        /// Why a machine has no report.
        var refusals: [String: String] = [:]
        /// Each is nil where it is no machine that can be asked.
        var sender: String?
        var receiver: String?
        var outcome: Probe.Outcome
        var isForPod: Bool = false
        /// A worker is at one end. Only the CNI's overlay can carry a pod's packet through the tunnel.
        var crossesTunnel: Bool = false

        fileprivate func end(of leg: TraceReport.Leg, on machine: String?) -> TraceReport.End? {
            self.reports.first { $0.machine == machine }?.report[leg]
        }

        /// The machines other than `receiver` come in the order in which a request passes them.
        fileprivate func ends(of leg: TraceReport.Leg) -> [(machine: String, end: TraceReport.End)] {
            let seen: [(machine: String, end: TraceReport.End)] = self.reports.compactMap { machine, report in
                report[leg].map { (machine, $0) }
            }
            return seen.filter { $0.machine == self.sender } + seen.filter { $0.machine != self.sender }
        }
    }

    /// What was seen to stop the packet, and where.
    struct Culprit: Hashable, Sendable {
        var machine: String
        var cause: String
        /// See `TraceReport.Obstacle`.
        var isForeignRule: Bool
    }

    /// One sentence.
    var text: String
    var remedy: String?
    /// Nil if the packet has left every machine that saw it.
    var culprit: Culprit?
    /// The interfaces of the packet that the culprit has stopped.
    var input: String?
    var output: String?
    /// A CNI's chain for NetworkPolicies has stopped the probe itself, and not the overlay's packet.
    var looksLikePolicy: Bool = false
    /// The target's own kernel has refused the connection.
    var isNothingListening: Bool = false

    /// Nil if the probe has passed this time.
    init?(_ evidence: Evidence) {
        guard evidence.outcome.result == .failed || evidence.outcome.result == .refused else { return nil }
        let stops = TraceReport.Leg.allCases.lazy.flatMap(evidence.ends).filter { $0.end.obstacle != nil }
        if let (machine, end) = stops.first, let obstacle = end.obstacle {
            self.init("\(Self.subject(end)) \(Self.place(end, on: machine)), where \(obstacle.cause)", remedy: obstacle.remedy)
            self.culprit = Culprit(machine: machine, cause: obstacle.cause, isForeignRule: obstacle.isForeignRule)
            self.input = end.input
            self.output = end.output
            self.looksLikePolicy = obstacle.isNetworkPolicy && !end.isWrapped
        } else if evidence.ends(of: .reply).isEmpty {
            self.init(ofUnanswered: evidence)
        } else {
            self.init(ofAnswered: evidence)
        }
    }

    private init(_ text: String, remedy: String? = nil) {
        self.text = text
        self.remedy = remedy
    }

    /// No machine has seen a reply.
    private init(ofUnanswered evidence: Evidence) {
        let ends: [(machine: String, end: TraceReport.End)] = evidence.ends(of: .request)
        guard let (machine, end) = ends.first(where: { $0.machine == evidence.receiver }) ?? ends.last else {
            let refusal: (key: String, value: String)? = evidence.refusals.min { $0.key < $1.key }
            self.init(refusal.map { "\($0.key) could not trace it: \($0.value)" } ?? "No packet of it was seen on any machine")
            return
        }
        if let output = end.output, machine != evidence.receiver {
            self.init(left: end, machine, by: output, for: evidence.receiver, evidence)
        } else if let output = end.output {
            self.init(
                "\(Self.subject(end)) reached \(machine), which passed it on by \(output), and nothing came back",
                remedy: "look at the pod itself, and at NetworkPolicies")
        } else if end.isWrapped {
            self.init(
                "\(Self.subject(end)) reached \(machine), and was not seen unwrapped",
                remedy: "compare the CNI's overlay device on both machines, and its NetworkPolicies if it enforces them with eBPF"
            )
        } else {
            self.init(
                "\(Self.subject(end)) was delivered on \(machine), and nothing answered", remedy: "look at what listens there")
        }
    }

    private init(ofAnswered evidence: Evidence) {
        let ends: [(machine: String, end: TraceReport.End)] = evidence.ends(of: .reply)
        if let sender = evidence.sender, evidence.end(of: .reply, on: sender) == nil, let (machine, end) = ends.last,
            let output = end.output
        {
            self.init(left: end, machine, by: output, for: sender, evidence)
        } else if evidence.outcome.result == .refused {
            self.init("No rule on \(ends.map(\.machine).joined(separator: " or ")) has sent that refusal")
            self.isNothingListening = ends.contains { $0.machine == evidence.receiver }
        } else {
            self.init("No rule on \(ends.map(\.machine).joined(separator: " or ")) stops a packet of it")
        }
    }

    /// The packet was last seen leaving a machine.
    private init(left end: TraceReport.End, _ machine: String, by output: String, for next: String?, _ evidence: Evidence) {
        let departure = "\(Self.subject(end)) left \(machine) by \(output)"
        let isTunnel: Bool = output == NodeNetworkSettings.interface
        let missesOverlay: Bool = evidence.isForPod && !end.isWrapped && !isTunnel && !KnownInterface.leadsToPods(output)
        let reroute =
            "find that route with ip route get there. If it is the default one, the CNI's routes are missing: "
            + "\(TraceReport.Obstacle.restartOfCNI). Else delete it, or exempt the pods' range in the program that owns \(output)"
        // Between Nodes of one network, some CNIs send without an overlay.
        let doubt: String? = missesOverlay ? "if the CNI has an overlay, a route on \(machine) diverts it: \(reroute)" : nil
        guard let next else {
            let remedy: String? = isTunnel ? "gotunnelctl doctor on a controller traces it further" : doubt
            self.init("\(departure), and nothing came back", remedy: remedy)
            return
        }
        if missesOverlay, evidence.crossesTunnel {
            self.init("\(departure), and not by the CNI's overlay, so a route on \(machine) diverts it", remedy: reroute)
        } else if let refusal = evidence.refusals[next] {
            self.init("\(departure), and \(next) could not trace it: \(refusal)", remedy: "run gotunnelctl doctor on \(next)")
        } else if isTunnel {
            self.init(
                "\(departure), and did not arrive on \(next)", remedy: "see gotunnelctl ping \(next) and gotunnelctl routes")
        } else if end.entersDevice {
            self.init(
                "\(Self.subject(end)) entered \(output) on \(machine), and was not seen again",
                remedy: "see that this device knows \(next) as a peer, and that both machines' firewalls admit what it sends")
        } else {
            self.init(
                "\(departure), and did not arrive on \(next), so the network between them drops it",
                remedy: "open that in the firewall or security group between them, or in an eBPF or tc filter on either interface"
                    + (doubt.map { "; \($0)" } ?? "")
            )
        }
    }

    private static func subject(_ end: TraceReport.End) -> String {
        let name: String =
            switch end.leg {
            case .request: "The request"
            case .reply: "The reply"
            case .laterRequest, .laterReply: "A packet after the handshake"
            }
        return "\(name) (\(end.isWrapped ? "in the overlay's " : "")\(end.packet))"
    }

    private static func place(_ end: TraceReport.End, on machine: String) -> String {
        if let input = end.input { return "reached \(machine) by \(input)" }
        return "did not leave \(machine)"
    }
}
