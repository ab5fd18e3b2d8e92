import Addresses
import ClusterRecords
import Doctor
import Enrolment
import Identity
import KubernetesSetup
import MachineSetup
import Netlink
import Provisioning
import Settings
import TunnelTransport
import TunnelWire

/// Takes an invitation to the servers, as the worker's daemon would reach them.
final class InvitedJoin: Admission {
    let expectedRecord: SetupRecord
    /// Nil until the servers have answered.
    private(set) var joined: Joined?
    private let setup: JoinSetup
    private let request: JoinRequest
    private let invitation: Invitation
    /// Checks and questions come before the invitation is used up, so they have to assume an answer.
    private let expectedSteps: ExtraSteps

    init(_ setup: JoinSetup, request: JoinRequest, invitation: Invitation) async throws {
        let mode: KubernetesMode = try await setup.modes.resolve(
            for: setup.existing, invitation: setup.existing.nodeOwner == nil ? invitation : nil)
        let expected: SetupRecord = request.assumedRecord(invitation, mode: mode)
        self.expectedSteps = try await setup.kubernetesSteps(expected, kubeconfig: .expected)
        self.expectedRecord = expected
        self.setup = setup
        self.request = request
        self.invitation = invitation
    }

    var checks: [Step] { expectedSteps.first }
    var dialledPort: Int? { invitation.place.dial == nil ? nil : request.listen?.port }

    private var existing: Installation { setup.existing }
    private var proxy: ProxySettings? { setup.proxy }

    func ask() async throws -> SetupChange {
        if let port = dialledPort, let dial = invitation.place.dial {
            let forward: String = port == dial.port ? "" : " If no router forwards it there, pass --listen :\(dial.port)."
            Console.remark("The controllers dial \(dial), so TCP port \(port) of this machine must be open to them.\(forward)")
        }
        let isDryRun: Bool = setup.report.options.report.dryRun
        let joined: Joined
        do {
            joined = try await request.send(
                invitation, assuming: expectedRecord, isDryRun: isDryRun, deadline: setup.report.deadline, console: setup.report,
                by: sender())
        } catch {
            throw try await explained(error)
        }
        self.joined = joined
        let kubeconfig: ControllerSteps.JoinKubeconfig = if let text = joined.kubeconfig { .received(text) } else { .absent }
        var steps: ExtraSteps = expectedSteps
        if !isDryRun { steps = try await setup.kubernetesSteps(joined.record, kubeconfig: kubeconfig) }
        // They have run as `checks`.
        if expectedRecord.kubernetes { steps.first = [] }
        return try setup.change(to: joined, with: steps)
    }

    /// An ordinary Node also dials the controllers' InternalIPs, which may be on a VPN that it is about to give up. So it becomes a
    /// worker only by an address that it keeps.
    private var furtherAddresses: [PeerAddress] {
        guard let record = existing.record else { return [] }
        guard record.nodeIP != nil, expectedRecord.nodeIP == nil else { return existing.knownAddresses }
        return (record.statedAddresses ?? []).compactMap { HostPort.server($0)?.peerAddress }
    }

    private func sender() throws -> JoinRequest.Sender {
        let settings = existing.role == .client ? proxy ?? existing.proxy : .direct
        if settings == .environment {
            do { _ = try ProxyPolicy(ConfigSource.configEnvironment) } catch { Console.remark("\(error)") }
        }
        let client: EnrolmentClient = try existing.enrolmentClient(proxy: settings, listen: request.listen)
        let outbound: EnrolmentClient? = request.listen == nil ? nil : try existing.enrolmentClient(proxy: settings, listen: nil)
        let further: [PeerAddress] = furtherAddresses
        let current: Token? = existing.role == .client ? existing.secret.flatMap { try? Token($0) } : nil
        let isNode: Bool = existing.machine.isKubernetesNode
        return { [invitation, request, proxy] token, stated in
            var applicant: Applicant = stated
            applicant.isNode = isNode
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
    private func explained(_ error: any Error) async throws -> any Error {
        guard let failure = error as? EnrolmentError, failure.kind == .unreachable, request.listen == nil else { return error }
        let link: RequestLink = try existing.enrolmentClient(proxy: proxy, listen: nil).link(
            name: request.name, key: invitation.key)
        let addresses: [HostPort] = invitation.addresses.compactMap { HostPort.server($0.text) }
        let isDirect: Bool = addresses.allSatisfy { link.proxy.proxy(for: "\($0.host)") == nil }
        var text: String = failure.description
        if isDirect, let explanation = await JoinExamination.explanation(for: addresses, over: link) {
            text = explanation + (existing.role == .client ? ". If this network needs a proxy, pass --proxy" : "")
        }
        if let scope = AddressScope(addresses),
            !scope.addresses.contains(where: { !$0.isLoopback && MachineNetworks.isOnLink($0) })
        {
            text += ". \(scope.cause)"
        }
        return EnrolmentError(.unreachable, text)
    }
}
