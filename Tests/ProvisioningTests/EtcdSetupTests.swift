import Provisioning
import Settings
import Support
import Testing

@Suite struct EtcdSetupTests {
    private func plan() throws -> SetupPlan {
        let settings = EtcdSettings(
            endpoints: ["https://10.0.0.21:2379"], ca: nil, certificate: nil, key: nil, prefix: "/g/", user: "gotunnel",
            password: .inline(Secret("etcd-password-1")))
        return try SetupPlan.initialise(
            Installation(.server, on: managed), name: "c1", addresses: ControllerAddresses(.init(advertise: ["203.0.113.11"])),
            kubernetes: false, newSecret: "new-secret", etcd: EtcdProfile(settings, in: .current(environment: [:])))
    }

    @Test func theCredentialsGoOnlyIntoPrivateFiles() throws {
        var holders: [String: UInt32] = [:]
        for case .file(let path, let contents, let mode, _) in try plan().fileSteps() where contents.contains("etcd-password-1") {
            holders[path] = mode
        }
        #expect(holders == ["/etc/gotunnel/secrets/etcd-password": 0o600])
    }

    @Test func aSecondRunWithoutOptionsKeepsTheEngine() throws {
        let existing = try Installation(.server, on: managed).after(plan())
        let cluster = try existing.settings.server?.cluster
        #expect(cluster?.engine == .etcd && cluster?.etcd?.prefix == "/g/" && cluster?.etcd?.user == "gotunnel")
        #expect(try existing.after(initPlan(existing)).configuration == existing.configuration)
    }
}
