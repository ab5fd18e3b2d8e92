import AdminModel
import Netlink
import PacketTrace
import Settings
import Support
import TunnelTransport

/// Repeats a probe under a trace on this machine and, from a controller, on the others of its path.
struct Tracer: Sendable {
    let name: String
    /// The other machines that can be asked. Nil on a worker, which cannot ask.
    var fleet: Fleet?
    /// Of this machine's daemon.
    var needs = FirewallNeeds()
    var uplink = Uplink()
    /// Asks a server to connect to this worker with that tag.
    var callBack: (@Sendable (UInt32) async -> Probe.Outcome)?
    let timeout: Duration

    /// A trace on another machine expires unless it is read within ten seconds.
    private static let longestWait: Duration = .seconds(2)

    /// Nil if the probe passes this time, or cannot be sent.
    func verdict(on lead: Lead) async -> TraceVerdict? {
        let probe: Probe = lead.probe
        var evidence = TraceVerdict.Evidence(outcome: Probe.Outcome(.untried))
        (evidence.sender, evidence.receiver) = self.ends(of: lead)
        evidence.crossesTunnel = [evidence.sender, evidence.receiver].contains {
            $0.flatMap { self.fleet?.machine(at: $0) }?.role == .worker
        }
        evidence.isForPod = lead.mayMeetPolicy
        var local: Trace?
        do { local = try Trace(probe, needs: self.needs) } catch { evidence.refusals[self.name] = "\(error)" }
        // Any controller may be the gateway to a machine that runs no gotunnel.
        let gateways: [String] = evidence.receiver == nil && evidence.sender != self.name ? self.fleet?.controllers ?? [] : []
        let others = Set<String>([evidence.sender, evidence.receiver].compactMap(\.self) + gateways).subtracting([self.name])
        let watching: [String] = await self.ask(Inquiry(.watch, [probe]), of: others.sorted(), &evidence).map(\.machine)
        for _ in 0..<2 {
            evidence.outcome = await self.send(probe, lead)
            async let own: TraceReport? = self.report(of: local)
            let answers = await self.ask(Inquiry(.read, [probe]), of: watching, &evidence)
            evidence.reports = ([(self.name, await own)] + answers.map { ($0.machine, $0.answer.trace) }).compactMap {
                machine, report in
                report.map { (machine, $0) }
            }
            if local != nil, await own == nil {
                evidence.refusals[self.name] = "another program's trace has crowded this one out"
            }
            guard evidence.reports.contains(where: \.report.needsRepeat) else { break }
        }
        let verdict = TraceVerdict(evidence)
        _ = await self.ask(Inquiry(.unwatch, [probe]), of: watching, &evidence)
        return verdict
    }

    private func ends(of lead: Lead) -> (sender: String?, receiver: String?) {
        let receiver: String? = lead.receiver.flatMap { self.fleet?.daemon(at: $0) }
        switch lead.sender {
        case .thisMachine, .pod, .link: return (self.name, receiver)
        case .machine(let name): return (name, receiver)
        case .callBack: return (nil, self.name)
        }
    }

    /// The caller says why there is none.
    private func report(of trace: Trace?) async -> TraceReport? { try? await trace?.report() }

    /// Returns the answers of those that did as asked, and notes why the others did not.
    private func ask(
        _ inquiry: Inquiry, of machines: [String], _ evidence: inout TraceVerdict.Evidence
    ) async -> [(machine: String, answer: InquiryAnswer)] {
        guard let fleet else { return [] }
        let answers: [(machine: String, answer: InquiryAnswer)] = await machines.concurrentMap {
            ($0, await fleet.ask($0, inquiry))
        }
        for (machine, answer) in answers where answer.refusal != nil { evidence.refusals[machine] = answer.refusal }
        return answers.filter { $0.answer.refusal == nil }
    }

    private func send(_ probe: Probe, _ lead: Lead) async -> Probe.Outcome {
        let wait: Duration = min(self.timeout, Self.longestWait)
        var sender = ProbeSender(timeout: wait)
        switch lead.sender {
        case .thisMachine: break
        case .pod(let pod): sender.open = { family, type, _ in pod.makeSocket(family, type) }
        case .link:
            sender.open = { [uplink, open = sender.open] family, type, transport in
                let descriptor: CInt = open(family, type, transport)
                // The check `port` names an interface or a source address that is missing.
                try? uplink.apply(to: descriptor)
                return descriptor
            }
        case .machine(let name):
            return await self.fleet?.send([probe], from: name, waiting: wait).first ?? Probe.Outcome(.untried)
        case .callBack: return await self.callBack?(probe.tag) ?? Probe.Outcome(.untried)
        }
        if lead.speaksTLS {
            sender.conversation = { descriptor in
                guard case .connected = await TLSProbe(timeout: wait).handshake(over: descriptor) else {
                    return Probe.Outcome(.failed)
                }
                return Probe.Outcome(.answered)
            }
        }
        return await sender.send(probe)
    }
}
