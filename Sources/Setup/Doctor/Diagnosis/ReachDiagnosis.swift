import Addresses
import AdminModel

/// The lines about the connections of `ReachProbe`, and about a server's connection to this worker.
enum ReachDiagnosis {
    static func findings(_ reaches: [Reach]) -> [Finding] {
        // What this machine does not reach itself, a worker cannot reach through it.
        let silent: [HostPort] = reaches.filter { $0.sender == nil && $0.outcome.result == .failed }.map(\.target)
        let tried: [Reach] = reaches.filter { $0.outcome.result != .untried && ($0.sender == nil || !silent.contains($0.target)) }
        let kinds: [(Finding.Check, [Reach], String)] = [
            (.nodes, tried.filter { $0.purpose == .controller }, "from workers to this controller"),
            (.nodes, tried.filter { $0.purpose == .lanHost }, "to hosts of lan_hosts"),
            (.workloads, tried.filter(\.isForPod), "from a worker to another's pod"),
        ]
        return kinds.flatMap { check, reaches, name -> [Finding] in
            let passed: Int = reaches.count { $0.outcome.result == .answered }
            let summary: [Finding] =
                passed == 0 ? [] : [Finding(check, .ok, "\(passed) of \(counted(reaches.count, "connection")) \(name) opened")]
            return summary + reaches.compactMap { Self.problem(of: $0, check) }.limited()
        } + Self.unasked(reaches)
    }

    private static func problem(of reach: Reach, _ check: Finding.Check) -> Finding? {
        let target: String =
            switch reach.purpose {
            case .lanHost: "\(reach.target) of lan_hosts"
            case .controller: "this controller at \(reach.target)"
            case .pod(let node): "the pod \(reach.target) on \(node)"
            }
        let failure = "does not reach \(target): \(reach.outcome.reason ?? "")"
        var lead = Lead(to: reach.target, from: reach.sender.map { .machine($0) } ?? .thisMachine, at: reach.receiver)
        lead?.mayMeetPolicy = check == .workloads
        switch reach.outcome.result {
        case .answered, .untried, .untranslated: return nil
        case .refused:
            return Finding(check, .ok, about: reach.sender, "reaches \(target), where nothing listens for TCP").with(
                lead?.suspecting(failure))
        case .failed where reach.sender == nil:
            let remedy = "see whether it is up; a port that is only for UDP may be silent"
            return Finding(check, .warning, failure, remedy: remedy).with(lead)
        case .failed:
            let status: Finding.Status = check == .workloads ? .warning : .fault
            return Finding(check, status, about: reach.sender, failure, remedy: "run gotunnelctl doctor \(reach.sender ?? "")")
                .with(lead)
        }
    }

    /// A probe whose way is not the tunnel has a reason too, but leaves the worker's others to be tried.
    private static func unasked(_ reaches: [Reach]) -> [Finding] {
        Dictionary(grouping: reaches, by: \.sender).compactMap { sender, own -> Finding? in
            guard let sender, own.allSatisfy({ $0.outcome.result == .untried }), let reason = own.first?.outcome.reason else {
                return nil
            }
            return Finding(.nodes, .skipped, about: sender, "its own connections were not tried: \(reason)")
        }.sorted { $0.subject ?? "" < $1.subject ?? "" }.limited()
    }

    /// - Parameter kubelet: this worker's, at its node address.
    static func callBack(_ outcome: Probe.Outcome, to kubelet: HostPort) -> [Finding] {
        let failure = "a controller's connection to \(kubelet) fails: \(outcome.reason ?? "")"
        let lead = Lead(to: kubelet, from: .callBack)
        let passed = Finding(.nodes, .ok, "a controller's connection to \(kubelet) arrives")
        return switch outcome.result {
        case .untried, .untranslated: []
        case .answered: [passed]
        case .refused: [passed.with(lead?.suspecting(failure))]
        case .failed: [Finding(.nodes, .fault, failure, remedy: "run gotunnelctl doctor on a controller").with(lead)]
        }
    }
}
