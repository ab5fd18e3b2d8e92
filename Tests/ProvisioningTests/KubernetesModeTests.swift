import Addresses
import ClusterRecords
import Enrolment
import Foundation
import Identity
import Settings
import Support
import Testing

@testable import Provisioning

@Suite struct KubernetesModeTests {
    private let fresh = Installation(.server, on: Machine(root: "/nonexistent", hostName: "c1", usesSystemd: true))

    /// The machine after `init --kubernetes` with these options.
    private func initialise(_ existing: Installation, _ request: ModeRequest = ModeRequest()) throws -> Installation {
        try existing.after(
            SetupPlan.initialise(
                existing, name: "c1", addresses: ControllerAddresses(.init(advertise: ["a"])), kubernetes: true,
                newSecret: "secret",
                mode: request.mode(for: existing)))
    }

    private func invitation(lacksEgress: Bool) throws -> Invitation {
        var invitation = Invitation(
            terms: InvitationTerms(role: .controller, names: try NamePattern("*"), expires: Timestamp(milliseconds: 0)),
            key: AuthenticationKey(tokenID: "a", revealed: Array(repeating: 1, count: 32)), cluster: "aa", isKubernetes: true,
            hasPodNetwork: false, addresses: [])
        (invitation.hasNodeNetwork, invitation.lacksEgress) = (true, lacksEgress)
        return invitation
    }

    @Test func theModeIsOpenUntilAnOptionOrARunHasChosenIt() throws {
        #expect(ModeRequest().leavesModeOpen(on: self.fresh) && ModeRequest(podNetwork: false).leavesModeOpen(on: self.fresh))
        #expect(ModeRequest().leavesModeOpen(on: try initialised()))
        #expect(!ModeRequest().leavesModeOpen(on: try self.initialise(self.fresh)))
        var k3s = ModeRequest()
        k3s.apiserver = SetupRecord.Apiserver(address: try #require(HostPort("127.0.0.1:6443")))
        let choices: [ModeRequest] = [
            k3s, .init(nodeNetwork: true), .init(nodeNetwork: false), .init(podNetwork: true), .init(egress: true),
            .init(egress: false), .init(nodeCIDR: CIDR("100.100.0.0/24")),
        ]
        for request in choices { #expect(!request.leavesModeOpen(on: self.fresh), "\(request)") }
    }

    @Test(arguments: [false, true])
    func aNewNodeNetworkHasNoEgress(afterPlainInit: Bool) throws {
        let existing = afterPlainInit ? try initialised() : self.fresh
        let machine = try self.initialise(existing, ModeRequest(nodeNetwork: true, nodeCIDR: CIDR("100.100.0.0/24")))
        let server = try #require(machine.settings.server)
        #expect(server.egress == nil && server.kubernetes?.nodeNetwork.isEnabled == true)
        #expect(server.kubernetes?.nodeCIDR == CIDR("100.100.0.0/24"))
        let repeated = try self.initialise(machine)
        #expect(repeated.configuration == machine.configuration && repeated.record == machine.record)
    }

    @Test(arguments: ["", "  log_level: debug\n"])
    func aControllerMovesToTheNodeNetworkAndBack(edit: String) throws {
        var machine = try self.initialise(self.fresh)
        machine.configuration?.append(edit)
        let steps: [(ModeRequest, nodes: Bool, egress: Bool)] = [
            (ModeRequest(nodeNetwork: true), true, true), (ModeRequest(egress: false), true, false), (ModeRequest(), true, false),
            (ModeRequest(egress: true), true, true), (ModeRequest(egress: false), true, false),
            (ModeRequest(nodeNetwork: false), false, true),
        ]
        for (request, nodes, egress) in steps {
            machine = try self.initialise(machine, request)
            let server = try #require(machine.settings.server)
            #expect(server.kubernetes?.nodeNetwork.isEnabled == nodes && (server.egress != nil) == egress, "\(request)")
            #expect(machine.configuration?.contains("log_level") == !edit.isEmpty)
        }
    }

    @Test func anEditedRangeStaysUnlessAnOptionNamesAnother() throws {
        var machine = try self.initialise(self.fresh, ModeRequest(nodeNetwork: true))
        machine.configuration?.replace("198.19.0.0/16", with: "198.18.0.0/16")
        #expect(try self.initialise(machine).nodeCIDR == CIDR("198.18.0.0/16"))
        #expect(try self.initialise(machine, ModeRequest(nodeCIDR: CIDR("198.19.0.0/16"))).nodeCIDR == CIDR("198.19.0.0/16"))
    }

    @Test func optionsThatContradictEachOtherAreRefused() throws {
        expectRefusal(.usage, "--no-egress needs --node-network") { try ModeRequest(egress: false).mode(for: self.fresh) }
        expectRefusal(.usage, "--node-cidr needs") { try ModeRequest(nodeCIDR: CIDR("10.0.0.0/8")).mode(for: self.fresh) }
        expectRefusal(.usage, "for controllers") { try ModeRequest(egress: false).mode(for: joinedWorker()) }
        var request = ModeRequest(nodeNetwork: false)
        request.apiserver = .init(address: try #require(HostPort("127.0.0.1:6443")))
        expectRefusal(.usage, "without kubeadm's files") { try request.mode(for: self.fresh) }
    }

    @Test func withoutKubeadmTheApiserverIsCheckedByTCP() throws {
        var request = ModeRequest()
        request.apiserver = .init(address: try #require(HostPort("127.0.0.1:6444")), kubeconfig: "/k3s.yaml")
        let server = try #require(self.initialise(self.initialise(self.fresh, request)).settings.server)
        #expect(server.services.map(\.health.kind) == [.tcp] && server.services.first?.targets.first?.hostPort?.port == 6_444)
        #expect(server.egress == nil && server.kubernetes?.nodeNetwork.isEnabled == true)
    }

    @Test(arguments: [false, true])
    func aJoiningControllerInheritsWhatIsValid(lacksEgress: Bool) throws {
        var mode = try ModeRequest().mode(for: self.fresh, invitation: self.invitation(lacksEgress: lacksEgress))
        var answer = JoinAnswer.Controller(clusterSecret: "", peers: [], kubeconfig: nil, settingsToCopy: [])
        (answer.nodeCIDR, answer.allowedPorts, answer.apiserverTarget) = (
            "100.100.0.0/24", ["9345", "]\nx: y"], "127.0.0.1:6444"
        )
        mode.inherit(from: answer, on: self.fresh.machine)
        #expect(mode.nodeNetwork?.cidr == "100.100.0.0/24" && mode.nodeNetwork?.allowedPorts == ["9345"])
        #expect(mode.hasEgress != lacksEgress && mode.apiserver?.address == (lacksEgress ? "127.0.0.1:6444" : nil))
    }

    @Test func aWorkerInheritsTheNodeNetworkOnce() throws {
        let (fresh, invitation) = (Installation(.client, on: managed), try self.invitation(lacksEgress: true))
        var record = SetupRecord(name: "w1", origin: origin, addresses: ["203.0.113.11:17000"], kubernetes: true)
        record.mode = try ModeRequest(podNetwork: true).mode(for: fresh, invitation: invitation)
        let plan = try SetupPlan.worker(fresh, record: record, token: "token")
        var worker = try fresh.after(plan)
        #expect(try worker.settings.client?.kubernetes.map { $0.nodeNetwork.isEnabled && $0.hasPodNetwork } == true)
        #expect(plan.firewallNeeds.nodeNetwork == .client)
        record.mode = try ModeRequest(nodeNetwork: false).mode(for: worker)
        worker = try worker.after(SetupPlan.worker(worker, record: record, token: "token"))
        #expect(try ModeRequest().mode(for: worker, invitation: invitation) == KubernetesMode(podNetwork: .init()))
    }

    @Test func anEarlierVersionsRecordHasEgress() throws {
        let json = #"{"name": "c1", "addresses": [], "kubernetes": true, "podNetwork": {"clusterCIDRs": []}}"#
        #expect(try JSONDecoder().decode(SetupRecord.self, from: Data(json.utf8)).mode == KubernetesMode(podNetwork: .init()))
    }

    @Test func theLastNodeIPOfAKubeletCounts() {
        let nodeIP = { (command: [String]) in RunningKubelet(command: command)?.nodeIP?.description }
        #expect(nodeIP(["/usr/bin/kubelet", "--node-ip=10.0.0.1", "--node-ip", "fd00::1,10.0.0.2"]) == "10.0.0.2")
        #expect(RunningKubelet(command: ["kubelet"]).map { $0.nodeIP == nil } == true)
        #expect(RunningKubelet(command: ["vi", "kubelet"]) == nil)
    }
}
