import Addresses
import Foundation
import Provisioning
import Settings
import Testing

@testable import KubernetesSetup

/// The plans that need no apiserver, carried out in a temporary root. The lab tests the others.
@Suite final class StepsTests {
    private let machine = Machine(root: NSTemporaryDirectory() + UUID().uuidString, hostName: "c2", usesSystemd: false)

    private var controller: Installation { Installation(.server, on: self.machine) }

    deinit { try? FileManager.default.removeItem(atPath: self.machine.root) }

    private func run(_ steps: [Step]) async throws {
        var executor = Executor(machine: self.machine, isDryRun: false, console: nil)
        try await executor.run(steps)
    }

    private func put(_ text: String, at path: String) async throws {
        try await self.run([.file(self.machine.path(path), contents: text, mode: 0o600, ifDifferent: .replace)])
    }

    @Test func aControllerThatJoinsBeforeKubeadmGetsItsFilesAndLeavesWithoutThem() async throws {
        let kubeconfig = ServerAccount.kubeconfig(server: "https://127.0.0.1:6443", authority: "Y2E=", token: "token")
        try await self.run(ControllerSteps.join(self.controller, mode: .init(), kubeconfig: .received(kubeconfig)).before)
        #expect(try self.machine.text(at: "/etc/gotunnel/secrets/kubeconfig") == kubeconfig)
        #expect(try self.machine.text(at: EgressSelector.path) == EgressSelector.contents)

        try await self.run(ControllerSteps.leave(self.controller, isLast: false).before)
        #expect(directoryEntries(self.machine.secretsDirectory).isEmpty)
        #expect(directoryEntries(self.machine.path("/etc/kubernetes")).isEmpty)
    }

    @Test func theKubeletKeepsTheArgumentsOfADropInAndFollowsThem() async throws {
        let kubelet = KubeletAddress(machine: self.machine)
        let dropIn = "/etc/systemd/system/kubelet.service.d/20-own.conf"
        try await self.put("#KUBELET_EXTRA_ARGS=\n", at: "/etc/default/kubelet")
        for directory in ["/data", "/other"] {
            try await self.put(
                "[Service]\nEnvironment=A=1 \\\n \"KUBELET_EXTRA_ARGS=--root-dir=\(directory) --v=2\"\n", at: dropIn)
            try await self.run(kubelet.setUp { try #require(NodeIP([.loopback])) })
            let line = "KUBELET_EXTRA_ARGS=\"--root-dir=\(directory) --v=2 --node-ip=127.0.0.1\"\n"
            #expect(try self.machine.text(at: "/etc/default/kubelet") == "#KUBELET_EXTRA_ARGS=\n" + line)
        }
        try await self.run(kubelet.undo(node: "w1").all)
        #expect(try self.machine.text(at: "/etc/default/kubelet") == "#KUBELET_EXTRA_ARGS=\n")
        #expect(kubelet.warnings.first?.contains(dropIn) == true)

        try await self.put("[Service]\nEnvironmentFile=-/etc/own\n", at: dropIn)
        try await self.put("KUBELET_EXTRA_ARGS=--v=2\n", at: "/etc/own")
        #expect(kubelet.file == "/etc/own")
    }

    @Test(arguments: ["/usr/local/bin/k0s", "/snap/bin/microk8s"]) func aDistributionsKubectlIsFound(path: String) async throws {
        try await self.put("", at: path)
        let found = Distribution.allCases.compactMap { $0.kubectl(on: self.machine) }
        #expect(found.count == 1)
        #expect(found.first.map { path.hasSuffix($0[0]) } == true)
        #expect(found.first?.last == "kubectl")
    }

    @Test func leaveKeepsTheOperatorsSelectorAndKubeconfig() async throws {
        try await self.put("own selector", at: EgressSelector.path)
        try await self.put("own kubeconfig", at: "/etc/gotunnel/secrets/kubeconfig")
        try await self.run(ControllerSteps.leave(self.controller, isLast: true).before)
        #expect(try self.machine.text(at: EgressSelector.path) == "own selector")
        #expect(try self.machine.text(at: "/etc/gotunnel/secrets/kubeconfig.saved") == "own kubeconfig")
    }

    @Test(arguments: [false, true])
    func aForeignSelectorIsRefusedWhilePlanning(isControlPlane: Bool) async throws {
        try await self.put(EgressSelector.contents.replacing("gotunnel-egress", with: "konnectivity"), at: EgressSelector.path)
        if isControlPlane { try await self.put(Kubeadm.manifest(), at: ApiserverManifest.title) }
        let error = await #expect(throws: SetupError.self) {
            try await ControllerSteps.join(self.controller, mode: .init(), kubeconfig: .absent)
        }
        #expect(error?.description.contains("egress selector of your own") == true)
    }

    @Test func leaveIsRefusedWhileTheOperatorsSelectorUsesTheServer() async throws {
        try await self.put(EgressSelector.contents + "  - {name: etcd}\n", at: EgressSelector.path)
        try await self.put(Kubeadm.manifest(egress: true), at: ApiserverManifest.title)
        let error = await #expect(throws: SetupError.self) { try await ControllerSteps.leave(self.controller, isLast: true) }
        #expect(error?.description.contains("sends \"cluster\" to gotunnel") == true)
    }

    @Test func initNeedsAControlPlane() async {
        let error = await #expect(throws: SetupError.self) { try await ControllerSteps.setUp(self.controller, mode: .init()) }
        #expect(error?.description.contains("run kubeadm init first") == true)
    }

    @Test func thePodNetworksFilesAreWrittenBeforeTheStartAndRemovedAfterIt() async throws {
        let steps = PodNetworkSteps(.server, on: Machine(root: self.machine.root, hostName: "c2", usesSystemd: true))
        let dropIn = "/etc/systemd/system/gotunnel-server.service.d/pod-network.conf"
        let files = try steps.setUp(isOn: true).before.filter { if case .file = $0 { true } else { false } }
        for removal in [{ try steps.setUp(isOn: false) }, steps.leave] {
            try await self.run(files)
            #expect(try self.machine.text(at: dropIn) == PodNetworkSteps.dropIn && removal().before.isEmpty)
            try await self.run(removal().after)
            #expect(
                try self.machine.text(at: dropIn) == nil && directoryEntries(self.machine.path("/etc/modules-load.d")).isEmpty)
        }
        try await self.put("own drop-in", at: dropIn)
        try await self.run(files + steps.leave().after)
        #expect(try self.machine.text(at: dropIn) == "own drop-in")
    }

    @Test func aControllerThatJoinsTheNodeNetworkGetsOnlyItsKubeconfig() async throws {
        let mode = KubernetesMode(nodeNetwork: .init(), hasEgress: false)
        let steps = try await ControllerSteps.join(self.controller, mode: mode, kubeconfig: .received("kubeconfig"))
        #expect((steps.first + steps.before + steps.after).map(\.summary) == ["write \(self.machine.secret("kubeconfig"))"])
    }

    @Test func aRestorePreparesTheSelectorOnlyForARecordThatHasIt() async throws {
        func summaries(kubernetes: Bool, _ mode: KubernetesMode) async throws -> [String] {
            var record = SetupRecord(name: "c2", addresses: [], kubernetes: kubernetes)
            record.mode = mode
            let steps = try await KubernetesSteps.setUp(record, over: self.controller, by: .restore)
            return (steps.first + steps.before + steps.after).map(\.summary)
        }
        let selector = "write \(self.machine.path(EgressSelector.path))"
        #expect(try await summaries(kubernetes: false, .init()).isEmpty)
        #expect(try await summaries(kubernetes: true, .init()).contains(selector))
        let nodes = try await summaries(kubernetes: true, .init(nodeNetwork: .init(), hasEgress: false))
        #expect(!nodes.contains(selector) && nodes.contains("wait until gotunnel0 has its address"))
    }

    @Test(arguments: [false, true]) func anApiserverWithTheSelectorHasItsMode(hasSelector: Bool) async throws {
        #expect(try !ControllerSteps.awaitsMode(self.machine))
        try await self.put(Kubeadm.manifest(egress: hasSelector), at: ApiserverManifest.title)
        #expect(try ControllerSteps.awaitsMode(self.machine) == !hasSelector)
    }

    @Test func theEgressSelectorStaysUntilTheServerHasTheNodeNetwork() async throws {
        try await self.put(Kubeadm.manifest(egress: true), at: ApiserverManifest.title)
        let error = await #expect(throws: SetupError.self) { try await EgressSteps.switchOff(on: self.machine) }
        #expect(error?.description.contains("with --node-network alone first") == true)
    }

    @Test func aRangeInOneOfTheMachinesNetworksIsRefusedWhilePlanning() {
        let error = #expect(throws: SetupError.self) {
            try NodeNetworkSteps(self.controller).setUp(.init(cidr: CIDR("127.1.0.0/16")))
        }
        #expect(error?.description.contains("overlaps this machine's network 127.0.0.0/8") == true)
    }

    @Test(arguments: ["/etc/default/kubelet", "/etc/sysconfig/kubelet"])
    func theKubeletsAddressIsSetChangedAndRemoved(file: String) async throws {
        let (kubelet, original) = (KubeletAddress(machine: self.machine), "KUBELET_EXTRA_ARGS=--node-ip=192.168.1.10 --v=2\n")
        #expect(kubelet.file == nil)
        try await self.put(original, at: file)
        for text in ["198.19.0.7", "198.19.0.7", "198.19.0.8"] {
            let address = try #require(IPAddress(text))
            try await self.run(kubelet.setUp { try #require(NodeIP([address])) })
            #expect(try self.machine.text(at: file) == "KUBELET_EXTRA_ARGS=--node-ip=\(text) --v=2\n")
        }
        try await self.run(kubelet.undo(node: "w1").all)
        #expect(try self.machine.text(at: file) == original && kubelet.undo(node: "w1").all.isEmpty)
    }

    @Test func theKubeletsUnitNamesItsFile() async throws {
        let (kubelet, address) = (KubeletAddress(machine: self.machine), try #require(IPAddress("198.19.0.7")))
        try await self.put("", at: "/etc/default/kubelet")
        try await self.put(
            "EnvironmentFile=-/etc/sysconfig/kubelet", at: "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf")
        try await self.run(kubelet.setUp { try #require(NodeIP([address])) })
        #expect(try self.machine.text(at: "/etc/sysconfig/kubelet") == "KUBELET_EXTRA_ARGS=--node-ip=198.19.0.7\n")
        try await self.run(kubelet.undo(node: "w1").all)
        #expect(!self.machine.hasFile("/etc/sysconfig/kubelet"))
    }

    @Test(
        arguments: [
            ("https://127.0.0.1:6443", "127.0.0.1:6443"), ("https://api.example.org/", "api.example.org:443"),
            ("https://[fd00::1]:6443", "[fd00::1]:6443"), ("http://127.0.0.1:8080", nil), ("https://rancher/k8s/clusters/a", nil),
        ] as [(String, String?)])
    func aKubeconfigsServerBecomesAnAddress(url: String, expected: String?) {
        #expect(ClusterAccess.address(in: url)?.description == expected)
    }

    @Test func podSubnetsOfBothFamiliesAreRead() throws {
        let version = "apiVersion: kubeadm.k8s.io/v1beta4\n"
        let dualStack = try ClusterConfiguration(version + "networking: {podSubnet: '10.244.0.0/16,fd00:10::/56'}")
        #expect(dualStack.podSubnets.map(\.description) == ["10.244.0.0/16", "fd00:10::/56"])
        #expect(try ClusterConfiguration(version).podSubnets.isEmpty)
    }

    @Test(arguments: ["localhost", "127.0.0.1", "evil\n10.0.0.1 example.com"])
    func aNameThatResolvesOrIsInvalidGetsNoHostsLine(name: String) {
        #expect(WorkerSteps.join(self.machine, apiserverHost: name).before.isEmpty)
    }
}

extension ExtraSteps {
    fileprivate var all: [Step] { self.before + self.after }
}
