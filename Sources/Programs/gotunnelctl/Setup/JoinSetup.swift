import Addresses
import AdminClient
import ClusterRecords
import Enrolment
import Identity
import KubernetesSetup
import Provisioning
import Settings
import TunnelWire

/// Connects `Joining` with the options, the terminal and the network, and carries out its result.
struct JoinSetup: JoinHost {
    let existing: Installation
    /// Nil for a worker.
    let addresses: ControllerAddresses?
    /// Nil unless the controllers dial this worker.
    let listen: HostPort?
    let request: ModeRequest
    let startCommand: String?
    /// Nil unless `--proxy` was given.
    let proxy: ProxySettings?
    let exposures: [ExposureRequest]
    let report: SetupReport

    func join(_ invitation: Invitation, _ request: JoinRequest, deadline: ContinuousClock.Instant, isDryRun: Bool) async throws {
        defer { report.eraseAnnouncement() }
        if let listen, let dial = invitation.place.dial, request.completed == nil { try await open(listen, dialledAt: dial) }
        let joined: Joined
        do {
            joined = try await Joining(existing, host: self, listen: listen).run(
                invitation, request, deadline: deadline, isDryRun: isDryRun)
        } catch  where listen != nil && request.completed == nil {
            report.eraseAnnouncement()
            try? await report.run(HostFirewalls.steps(for: presentNeeds, of: existing), on: existing.machine)
            throw error
        }
        try await setUp(joined)
    }

    private var presentNeeds: FirewallNeeds {
        (try? existing.clientSettings(in: ConfigSource.configEnvironment)).map { FirewallNeeds($0) } ?? FirewallNeeds()
    }

    /// The controllers have to get in before anything is set up.
    private func open(_ listen: HostPort, dialledAt dial: HostPort) async throws {
        let forward: String = listen.port == dial.port ? "" : " If no router forwards it there, pass --listen :\(dial.port)."
        Console.remark("The controllers dial \(dial), so TCP port \(listen.port) of this machine must be open to them.\(forward)")
        var needs: FirewallNeeds = presentNeeds
        needs.port = listen.port
        try await report.run(report.firewallSteps(for: needs, of: existing), on: existing.machine)
    }

    func `repeat`(_ earlier: SetupRecord, secret: String) async throws {
        try await setUp(Joining(existing, host: self, listen: listen).repeat(earlier, secret: secret))
    }

    var console: any SetupConsole { report }

    func mode(invitation: Invitation?) async throws -> KubernetesMode {
        try await request.resolve(for: existing, invitation: invitation)
    }

    func makeSender() throws -> Sender {
        let settings = existing.role == .client ? proxy ?? existing.proxy : .direct
        if settings == .environment {
            do { _ = try ProxyPolicy(ConfigSource.configEnvironment) } catch { Console.remark("\(error)") }
        }
        let client: EnrolmentClient = try existing.enrolmentClient(proxy: settings, listen: listen)
        let outbound: EnrolmentClient? = listen == nil ? nil : try existing.enrolmentClient(proxy: settings, listen: nil)
        let further: [PeerAddress] = existing.record == nil ? [] : existing.knownAddresses
        let current: Token? = existing.role == .client ? existing.secret.flatMap { try? Token($0) } : nil
        return { invitation, name, token, applicant in
            func send(by client: EnrolmentClient) async throws -> (JoinAnswer, ProxyURL?) {
                let answer: JoinAnswer = try await client.join(
                    invitation, name: name, credential: token, keeping: current, as: applicant, further: further)
                return (answer, client.usedProxy)
            }
            do {
                return try await send(by: client)
            } catch let error as EnrolmentError where error.kind == .unreachable && invitation.place.dial == nil {
                // Nobody dials a worker that was revoked.
                guard let outbound else { throw error }
                return try await send(by: outbound)
            }
        }
    }

    func kubernetesSteps(_ record: SetupRecord, kubeconfig: String?) async throws -> ExtraSteps {
        if record.nodeIP != nil, !record.kubernetes || record.nodeNetwork == nil {
            throw SetupError(.usage, "an ordinary Node needs the node network; to remove it, run gotunnelctl leave")
        }
        guard record.kubernetes else {
            guard let option = request.optionNeedingKubernetes else { return ExtraSteps() }
            if let owner = existing.nodeOwner {
                throw SetupError(
                    .configuration, "\(owner) already makes this machine a Node, and only one client can; remove \(option)")
            }
            throw SetupError(.usage, "\(option) needs a cluster that was set up with gotunnelctl init --kubernetes")
        }
        let podSteps = try PodNetworkSteps(existing.role, on: existing.machine).setUp(isOn: record.podNetwork != nil)
        let nodeSteps = try NodeNetworkSteps(existing, record: record).setUp(record.nodeNetwork)
        guard addresses != nil else {
            let settings = try? existing.clientSettings(in: ConfigSource.configEnvironment)
            let intercepts = record.nodeIP == nil && settings?.kubernetes?.interceptsApiserver != false
            return WorkerSteps.join(existing.machine, apiserverHost: record.apiserverHost, intercepts: intercepts) + nodeSteps
                + podSteps
        }
        return try await nodeSteps + ControllerSteps.join(existing, mode: record.mode, kubeconfig: kubeconfig) + podSteps
    }

    private func setUp(_ joined: Joined) async throws {
        let newProxy: ProxyURL? = if case .url(let url, _)? = proxy { url } else { joined.inheritedProxy }
        let websocketCA = joined.record.websocketCAFromEnvironment(newProxy: newProxy)
        var plan = try joined.plan(addresses: addresses, proxy: proxy, websocketCA: websocketCA)
        plan.revokeOldToken = { [machine = existing.machine, name = joined.record.name] token in
            let worker: Installation = try .inspect(.client, on: machine)
            return try await worker.enrolmentClient().completeReplacement(
                name: name, credential: Token(token), addresses: worker.knownAddresses) ? .done : .unchanged
        }
        report.summary.advice = joined.advice
        let nodes = NodeNetworkSteps(existing, record: joined.record)
        var paragraphs = [try await report.setUp(plan, with: joined.extra, over: joined.existing, startCommand: startCommand)]
        paragraphs += joined.remarks(after: plan)
        paragraphs += try await expose(isRunning: report.summary.running == true)
        if let addresses, existing.record == nil { report.warn(about: addresses) }
        if let next = await report.describe(nodes) {
            paragraphs += next
        } else if joined.record.nodeIP != nil {
            paragraphs.append("Then repeat this command, which checks its routes to the workers.")
        } else if addresses == nil, joined.record.nodeNetwork != nil {
            paragraphs.append("Then repeat this command, which gives the kubelet its node address.")
        } else if addresses == nil, joined.record.kubernetes, !existing.machine.isKubernetesNode {
            paragraphs.append("To make it a node, run kubeadm join as usual.")
        }
        try report.finish(paragraphs)
    }

    /// After the join, which a refused exposure must not undo. Returns how to reach them.
    private func expose(isRunning: Bool) async throws -> [String] {
        guard !exposures.isEmpty else { return [] }
        guard isRunning else {
            try await report.run(exposures.steps(for: existing), on: existing.machine)
            return []
        }
        var paragraphs: [String] = []
        for request in exposures {
            do {
                let offer = try await request.offer(AdminClient(socket: existing.machine.adminSocket(of: .client)))
                for warning in offer.warnings { Console.warn(warning) }
                paragraphs.append(offer.text)
                report.report("expose \(request.target) as \(request.name)", offer.changed ? .done : .unchanged)
            } catch let failure as Failure {
                let reason = failure.message.trimmingPrefix("gotunnelctl: ")
                throw Failure("the worker has joined, but \(reason)", exitCode: failure.exitCode)
            }
        }
        return paragraphs
    }
}
