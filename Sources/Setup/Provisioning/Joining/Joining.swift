import Addresses
import ClusterRecords
import Enrolment
import Identity
import Settings
import Support

/// What a join needs from the machine that it runs on, the operator and the network.
package protocol JoinHost {
    /// Sends the request once. Returns the answer, and the proxy that it went through.
    typealias Sender = (Invitation, _ name: String, Token, Applicant) async throws -> (answer: JoinAnswer, proxy: ProxyURL?)

    var console: any SetupConsole { get }
    /// - Parameter invitation: nil if an earlier join is repeated.
    func mode(invitation: Invitation?) async throws -> KubernetesMode
    func kubernetesSteps(_ record: SetupRecord, kubeconfig: String?) async throws -> ExtraSteps
    func makeSender() throws -> Sender
}

/// Exchanges an invitation for all that this machine's setup needs.
package struct Joining {
    private let existing: Installation
    private let host: any JoinHost
    private let listen: HostPort?

    /// - Parameter listen: nil unless the controllers dial this worker.
    package init(_ existing: Installation, host: any JoinHost, listen: HostPort? = nil) {
        self.listen = listen
        self.existing = existing
        self.host = host
    }

    /// Repeats an earlier join, without asking the servers.
    package func `repeat`(_ earlier: SetupRecord, secret: String) async throws -> Joined {
        var record = earlier
        if earlier.listen != nil, let listen, listen != existing.dialledListen { record.listen = "\(listen)" }
        record.mode = try await host.mode(invitation: nil)
        record.directListen = existing.directListen(for: record)
        return Joined(existing, record, secret: secret, extra: try await host.kubernetesSteps(record, kubeconfig: nil))
    }

    /// - Parameter deadline: until when a request that no server answers is repeated.
    package func run(
        _ invitation: Invitation, _ request: JoinRequest, deadline: ContinuousClock.Instant, isDryRun: Bool
    ) async throws -> Joined {
        if let (record, secret) = request.completed { return try await self.repeat(record, secret: secret) }
        // Checks and questions come before the invitation is used up, so they have to assume an answer.
        var assumed = record(
            request, addresses: invitation.addresses.map(\.text), kubernetes: invitation.isKubernetes, listen: listen)
        assumed.nodeIP = invitation.place.nodeIP?.description ?? request.renewed?.nodeIP
        assumed.mode = try await host.mode(invitation: existing.nodeOwner == nil ? invitation : nil)
        assumed.directListen = existing.directListen(for: assumed)
        var extra = try await host.kubernetesSteps(assumed, kubeconfig: "")
        var executor = Executor(machine: existing.machine, isDryRun: isDryRun, console: host.console)
        try await executor.run(extra.first)
        extra.first = []
        guard !isDryRun else {
            host.console.report(summary(request), .planned)
            return Joined(
                existing, assumed, secret: existing.role == .client ? request.token : existing.secret ?? "", extra: extra)
        }
        let (answer, proxy) = try await ask(invitation, request, deadline: deadline)
        let place: WorkerPlace =
            try answer.place.map { try WorkerPlace(parsingDial: $0.dial, nodeIP: $0.nodeIP) } ?? invitation.place
        let record: SetupRecord = try record(request, answer, place: place, mode: assumed.mode)
        extra = try await host.kubernetesSteps(record, kubeconfig: answer.controller?.kubeconfig)
        if assumed.kubernetes { extra.first = [] }
        var joined = Joined(request.prepared, record, secret: answer.controller?.clusterSecret ?? request.token, extra: extra)
        (joined.etcd, joined.advice) = (answer.controller?.etcd, answer.advice)
        if answer.isKubernetes, let owner = existing.nodeOwner {
            joined.advice = "This machine is a Node through \(owner), so in this cluster it is a plain worker."
        }
        // The service does not inherit this environment, so a proxy from it is written down if it was the way to the servers.
        joined.inheritedProxy = existing.proxy == .environment ? proxy : nil
        return joined
    }

    private func summary(_ request: JoinRequest) -> String { "join as the \(existing.role.machine) \(request.name)" }

    private func record(_ request: JoinRequest, addresses: [String], kubernetes: Bool, listen: HostPort?) -> SetupRecord {
        let stated: [String] = request.renewed?.statedAddresses ?? []
        let valid: [String] = stated + addresses.compactMap { HostPort.server($0)?.description }.filter { !stated.contains($0) }
        var record = SetupRecord(
            name: request.name, origin: request.origin, addresses: listen == nil ? valid : [],
            kubernetes: kubernetes && existing.nodeOwner == nil)
        record.statedAddresses = request.renewed?.statedAddresses
        record.listen = listen?.description
        record.hostName = existing.role == .client ? existing.machine.hostName : nil
        return record
    }

    /// - Parameter place: as the cluster has it. An invitation for a pattern cannot say it.
    private func record(
        _ request: JoinRequest, _ answer: JoinAnswer, place: WorkerPlace, mode: KubernetesMode
    ) throws -> SetupRecord {
        let listen: HostPort? = try place.dial.map { try self.listen ?? ControllerAddresses.listening(nil, dialledAt: $0) }
        if let listen { try existing.expectFree(dialledAt: listen) }
        var record = record(
            request, addresses: answer.controller?.peers ?? answer.addresses, kubernetes: answer.isKubernetes, listen: listen)
        record.nodeIP = place.nodeIP?.description
        record.apiserverHost = answer.apiserver.map { HostPort($0)?.host.description } ?? request.renewed?.apiserverHost
        let policy = answer.controller?.inheritedPolicy
        record.policy = policy == .initial ? nil : policy?.policyLines().joined(separator: "\n")
        guard record.kubernetes else { return record }
        record.mode = mode
        if record.nodeIP != nil, request.renewed == nil { record.podNetwork = nil }
        record.directListen = existing.directListen(for: record)
        if let controller = answer.controller { record.mode.inherit(from: controller, on: existing.machine) }
        return record
    }

    /// Stores the token first, and removes it again only if no server can have it.
    private func ask(
        _ invitation: Invitation, _ request: JoinRequest, deadline: ContinuousClock.Instant
    ) async throws -> (answer: JoinAnswer, proxy: ProxyURL?) {
        let (sender, token) = (try host.makeSender(), try Token(request.token))
        var executor = Executor(machine: existing.machine, isDryRun: false, console: nil)
        try await executor.run(request.steps)
        host.console.begin(summary(request))
        do {
            let nodeIP: IPAddress? = request.renewed?.nodeIP.flatMap { IPAddress($0) }
            let reply = try await Self.retrying(until: deadline) {
                try await sender(invitation, request.name, token, Applicant(nodeIP: nodeIP, waits: $0))
            }
            guard (reply.answer.controller == nil) == (existing.role == .client) else {
                throw EnrolmentError(.invalid, "the invitation was altered: its role differs from the one that the servers have")
            }
            host.console.report(summary(request), .done)
            return reply
        } catch let error as EnrolmentError where error.kind != .unanswered {
            try executor.rollBack()
            throw error
        }
    }

    private static func retrying<Reply>(
        until deadline: ContinuousClock.Instant, _ send: (_ willRetry: Bool) async throws -> Reply
    ) async throws -> Reply {
        var (pause, mayHaveArrived) = (Duration.milliseconds(500), false)
        while true {
            let willRetry: Bool = .now < deadline
            do {
                return try await send(willRetry)
            } catch let error as EnrolmentError {
                mayHaveArrived = mayHaveArrived || error.kind == .unanswered
                guard error.kind == .unreachable || error.kind == .unanswered, willRetry else {
                    // The stored token must then stay, for the next attempt or for leave.
                    throw error.kind == .unreachable && mayHaveArrived ? EnrolmentError(.unanswered, error.description) : error
                }
            }
            try await Task.sleep(until: min(.now + pause, deadline))
            pause = min(pause * 2, .seconds(5))
        }
    }
}

extension JoinAnswer {
    /// What is left to do for the operator of a new controller.
    fileprivate var advice: String? {
        guard let controller else { return nil }
        var lines: [String] = []
        if !controller.settingsToCopy.isEmpty {
            lines.append("Copy these settings from \(server), then reload: \(controller.settingsToCopy.joined(separator: ", ")).")
        }
        if controller.peers.count == 1, controller.etcd == nil {
            lines.append("Add a third controller: two have no quorum while either is down.")
        }
        return lines.isEmpty ? nil : lines.map { PrintableText.clean($0, limit: 500) }.joined(separator: "\n")
    }
}
