import Addresses
import AdminClient
import ClusterRecords
import Doctor
import Enrolment
import Identity
import KubernetesSetup
import Provisioning
import Settings
import TunnelTransport
import TunnelWire

/// The checked options of `gotunnelctl join`, and its steps that use the firewall, the network or Kubernetes.
struct JoinSetup {
    let existing: Installation
    let role: JoinRole
    let modes: ModeRequest
    let startCommand: String?
    /// Nil unless `--proxy` was given.
    let proxy: ProxySettings?
    let exposures: [ExposureRequest]
    let report: SetupReport

    private var presentNeeds: FirewallNeeds {
        // Before the first join there are no settings.
        (try? existing.clientSettings(in: ConfigSource.configEnvironment)).map { FirewallNeeds($0) } ?? FirewallNeeds()
    }

    /// The controllers have to get in before anything is set up.
    func openFirewall(_ listen: HostPort, dialledAt dial: HostPort) async throws {
        let forward: String = listen.port == dial.port ? "" : " If no router forwards it there, pass --listen :\(dial.port)."
        Console.remark("The controllers dial \(dial), so TCP port \(listen.port) of this machine must be open to them.\(forward)")
        var needs: FirewallNeeds = presentNeeds
        needs.earlierPort = needs.port
        needs.port = listen.port
        try await report.run(report.firewallSteps(for: needs, of: existing), on: existing.machine)
    }

    func restoreFirewall() async {
        do {
            try await report.run(HostFirewalls.steps(for: presentNeeds, of: existing), on: existing.machine)
        } catch {
            Console.warn("the port that was opened in the firewall for this join may still be open: \(error)")
        }
    }

    func `repeat`(_ earlier: SetupRecord, secret: String, listen: HostPort?) async throws {
        defer { report.showHeldSteps() }
        let joined = Joined(
            existing, repeating: earlier, secret: secret, listen: listen, mode: try await modes.resolve(for: existing))
        try await install(joined, with: kubernetesSteps(joined.record, kubeconfig: .absent))
    }

    func sender(of request: JoinRequest, _ invitation: Invitation) throws -> JoinRequest.Sender {
        let settings = existing.role == .client ? proxy ?? existing.proxy : .direct
        if settings == .environment {
            do { _ = try ProxyPolicy(ConfigSource.configEnvironment) } catch { Console.remark("\(error)") }
        }
        let client: EnrolmentClient = try existing.enrolmentClient(proxy: settings, listen: request.listen)
        let outbound: EnrolmentClient? = request.listen == nil ? nil : try existing.enrolmentClient(proxy: settings, listen: nil)
        let further: [PeerAddress] = existing.record == nil ? [] : existing.knownAddresses
        let current: Token? = existing.role == .client ? existing.secret.flatMap { try? Token($0) } : nil
        return { token, applicant in
            func send(by client: EnrolmentClient) async throws -> (JoinAnswer, ProxyURL?) {
                let answer: JoinAnswer = try await client.join(
                    invitation, name: request.name, credential: token, keeping: current, as: applicant, further: further)
                // Only a proxy that no option has named is inherited.
                return (answer, proxy == nil ? client.usedProxy : nil)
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

    /// Adds the cause to the error of a join that has reached no server. A proxy's errors name theirs.
    func explained(_ error: any Error, of request: JoinRequest, _ invitation: Invitation) async throws -> any Error {
        guard let failure = error as? EnrolmentError, failure.kind == .unreachable, request.listen == nil else { return error }
        let link: RequestLink = try existing.enrolmentClient(proxy: proxy, listen: nil).link(
            name: request.name, key: invitation.key)
        let addresses: [HostPort] = invitation.addresses.compactMap { HostPort.server($0.text) }
        guard addresses.allSatisfy({ link.proxy.proxy(for: "\($0.host)") == nil }),
            let explanation = await JoinExamination.explanation(for: addresses, over: link)
        else { return error }
        return EnrolmentError(
            .unreachable, explanation + (existing.role == .client ? ". If this network needs a proxy, pass --proxy" : ""))
    }

    func kubernetesSteps(_ record: SetupRecord, kubeconfig: ControllerSteps.JoinKubeconfig) async throws -> ExtraSteps {
        if record.nodeIP != nil, !record.kubernetes || record.nodeNetwork == nil {
            throw SetupError(.usage, "an ordinary Node needs the node network; to remove it, run gotunnelctl leave")
        }
        guard record.kubernetes else {
            guard let option = modes.optionNeedingKubernetes else { return ExtraSteps() }
            if let owner = existing.nodeOwner {
                throw SetupError(
                    .configuration, "\(owner) already makes this machine a Node, and only one client can; remove \(option)")
            }
            throw SetupError(.usage, "\(option) needs a cluster that was set up with gotunnelctl init --kubernetes")
        }
        let podSteps = try PodNetworkSteps(existing.role, on: existing.machine).setUp(isOn: record.podNetwork != nil)
        let nodes = NodeNetworkSteps(existing, record: record)
        var nodeSteps: ExtraSteps = try nodes.setUp(record.nodeNetwork)
        if record.nodeNetwork != nil { nodeSteps.warnings += try await nodes.checkAgent() }
        if case .worker = role {
            // Before the first join there are no settings.
            let settings = try? existing.clientSettings(in: ConfigSource.configEnvironment)
            let intercepts = record.nodeIP == nil && settings?.kubernetes?.interceptsApiserver != false
            return WorkerSteps.join(existing.machine, apiserverHost: record.apiserverHost, intercepts: intercepts) + nodeSteps
                + podSteps
        }
        return try await nodeSteps + ControllerSteps.join(existing, mode: record.mode, kubeconfig: kubeconfig) + podSteps
    }

    /// Writes the files, starts the daemon, and says what is left to do.
    func install(_ joined: Joined, with kubernetes: ExtraSteps) async throws {
        let endsNodeNetwork: Bool = existing.record?.nodeNetwork != nil && joined.record.nodeNetwork == nil
        if existing.role == .client, endsNodeNetwork, !report.options.report.dryRun {
            let admin = AdminClient(socket: existing.machine.adminSocket(of: .client))
            try await report.options.consent.confirmLockout(admin, cutting: .nodeNetwork)
        }
        let newProxy: ProxyURL? = if case .url(let url, _)? = proxy { url } else { joined.inheritedProxy }
        let websocketCA = joined.record.websocketCAFromEnvironment(newProxy: newProxy)
        var plan = try joined.plan(as: role, proxy: proxy, websocketCA: websocketCA)
        plan.revokeOldToken = { [machine = existing.machine, name = joined.record.name] token in
            let worker: Installation = try .inspect(.client, on: machine)
            return try await worker.enrolmentClient().completeReplacement(
                name: name, credential: Token(token), addresses: worker.knownAddresses) ? .done : .unchanged
        }
        report.summary.advice = joined.advice
        let nodes = NodeNetworkSteps(existing, record: joined.record)
        let state: String = try await report.setUp(plan, with: kubernetes, over: joined.existing, startCommand: startCommand) {
            // An exposure may be the only way to come and repair the machine.
            do { _ = try await expose(isRunning: true) } catch { Console.warn("\(error)") }
        }
        var paragraphs: [String] = [state]
        paragraphs += joined.remarks(after: plan)
        paragraphs += try await expose(isRunning: report.summary.running ?? false)
        if case .controller(let addresses) = role, existing.record == nil { report.warn(about: addresses) }
        if let next = await report.describe(nodes) {
            paragraphs += next
        } else if joined.record.nodeIP != nil {
            paragraphs.append("Then repeat this command, which checks its routes to the workers.")
        } else if case .worker = role, joined.record.nodeNetwork != nil {
            paragraphs.append("Then repeat this command, which gives the kubelet its node address.")
        } else if case .worker = role, joined.record.kubernetes, !existing.machine.isKubernetesNode {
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
