import Provisioning
import Settings
import Testing

@Suite struct SetupPlanTests {
    @Test func theRecordIsTheLastFile() throws {
        let steps = try initPlan(Installation(.server, on: managed)).fileSteps(with: [.remove("before")])
        #expect(
            steps.map(\.summary) == [
                "write /etc/gotunnel/server.unfinished", "create /etc/gotunnel/secrets",
                "write /etc/gotunnel/secrets/cluster-secret", "write /etc/gotunnel/server.yaml",
                "create /var/lib/gotunnel/server", "write /var/lib/gotunnel/server/may-bootstrap", "remove before",
                "write /etc/gotunnel/server.setup", "remove /etc/gotunnel/server.unfinished",
            ])
    }

    @Test func withoutSystemdTheFilesAreTheSameAndNothingIsAwaited() throws {
        let unmanaged = Machine(hostName: "c1", usesSystemd: false)
        #expect(try initialised(on: unmanaged).configuration == initialised().configuration)
        let plan = try initPlan(Installation(.server, on: unmanaged))
        #expect(!plan.leavesDaemonRunning)

        var running = try initialised(on: unmanaged)
        running.isRunning = true
        #expect(try initPlan(running).leavesDaemonRunning)
        #expect(try !initPlan(running, advertise: "203.0.113.99").leavesDaemonRunning)
    }

    @Test func aPortBelow1024GetsItsCapability() throws {
        let steps = try initPlan(Installation(.server, on: managed), advertise: "203.0.113.11:443").fileSteps()
        #expect(steps.contains { $0.summary.hasSuffix("gotunnel-server.service.d/gotunnelctl-low-port.conf") })
    }

    @Test func aSecondRunKeepsTheSecretAndKubernetes() throws {
        var existing = try initialised(kubernetes: true)
        existing.secret = "old-secret"
        let again = try existing.after(initPlan(existing))
        #expect(again.secret == "old-secret" && again.configuration == existing.configuration && again.record == existing.record)
    }

    @Test func anUneditedConfigurationFollowsTheOptions() throws {
        let existing = try initialised()
        let server = try #require(
            existing.after(initPlan(existing, advertise: "gw.example.org:443", kubernetes: true)).settings.server)
        #expect(server.advertise.map(\.description) == ["gw.example.org:443"])
        #expect(server.cluster?.peers == server.advertise && server.kubernetes != nil && server.egress != nil)
    }

    @Test func anEditedConfigurationIsKeptByEveryLaterRun() throws {
        var existing = try initialised()
        existing.configuration? += "  log_level: debug\n"
        let again = try existing.after(initPlan(existing))
        #expect(try again.after(initPlan(again)).configuration == existing.configuration)
        let moved = try existing.after(initPlan(existing, advertise: "203.0.113.99", kubernetes: true))
        let server = try #require(moved.settings.server)
        #expect(server.advertise.map(\.description) == ["203.0.113.99:17000"] && server.cluster?.peers == server.advertise)
        #expect(server.kubernetes != nil && server.egress != nil && moved.configuration?.contains("  log_level: debug\n") == true)
        #expect(try !initPlan(existing).fileSteps().contains { $0.summary.hasSuffix("may-bootstrap") })
    }

    @Test func aControllerGetsThePodNetworkWithValidRangesOnly() throws {
        let existing = try initialised(kubernetes: true)
        let plan = try SetupPlan.initialise(
            existing, name: "c1", addresses: ControllerAddresses(.init(advertise: ["a"])), kubernetes: false, newSecret: "",
            mode: .init(podNetwork: .init(clusterCIDRs: ["10.244.0.0/16", "]\nlog_level: debug"])))
        let kubernetes = try #require(existing.after(plan).settings.server?.kubernetes)
        #expect(kubernetes.hasPodNetwork && kubernetes.clusterCIDRs.map(\.description) == ["10.244.0.0/16"])
        #expect(try existing.hasPodNetwork == false && existing.after(plan).hasPodNetwork == true)
    }

    @Test func anEditedConfigurationDecidesOnThePodNetwork() throws {
        var record = SetupRecord(name: "w1", origin: origin, addresses: ["203.0.113.11:17000"], kubernetes: true)
        record.podNetwork = .init()
        let fresh = Installation(.client, on: managed)
        var worker = try fresh.after(SetupPlan.worker(fresh, record: record, token: "token"))
        #expect(try fresh.hasPodNetwork == nil && worker.settings.client?.kubernetes?.hasPodNetwork == true)
        worker.configuration?.replace("pod_network: true", with: "pod_network: false")
        #expect(worker.hasPodNetwork == false)
        #expect(try worker.after(SetupPlan.worker(worker, record: record, token: "token")).hasPodNetwork == true)
    }

    @Test func aHandWrittenConfigurationIsRefusedButAnInterruptedRunContinues() throws {
        var existing = try initialised()
        let record = existing.record
        existing.record = nil
        #expect(try initPlan(existing).record == record)
        existing.configuration = "server: {token_file: token}"
        expectRefusal(.configuration, "was not written by gotunnelctl") { try initPlan(existing) }
    }

    @Test func aJoinedControllerDoesNotStartACluster() throws {
        var existing = try initialised()
        existing.record?.origin = origin
        expectRefusal(.configuration, "has joined a cluster") { try initPlan(existing) }
    }

    @Test func theCommentedExamplesAreValid() throws {
        let machine = Machine(root: "/srv/a \"b\" ${c}\\", hostName: "123", usesSystemd: false)
        var (server, client) = (try initialised(on: machine, kubernetes: true), try joinedWorker(on: machine))
        server.configuration?.replace(/(?m)^  # (\w+:|  )/) { "  \($0.1)" }
        client.configuration?.replace(/(?m)^  # (\w+:|  )/) { "  \($0.1)" }
        #expect(try server.settings.server?.services.map(\.name).contains("web") == true)
        #expect(try server.settings.server?.stateDirectory == machine.stateDirectory(of: .server))
        #expect(try client.settings.client?.forwards.map(\.service) == ["web"])
        #expect(try client.settings.client?.exposures.map(\.name) == ["app"])
    }

    @Test(arguments: [
        ("203.0.113.11", nil, "203.0.113.11:17000 203.0.113.11:17000 0.0.0.0:17000"),
        ("Gw.example.org:7000", "10.0.0.11", "gw.example.org:7000 10.0.0.11:7000 [::]:7000"),
        ("203.0.113.11:443", "10.0.0.11:17000", "203.0.113.11:443 10.0.0.11:17000 0.0.0.0:17000"),
        ("2001:db8::1", "[fd00::1]", "[2001:db8::1]:17000 [fd00::1]:17000 [::]:17000"),
        ("wss://gw.example.org/t", nil, "wss://gw.example.org/t gw.example.org:17000 [::]:17000"),
        ("wss://gw.example.org:8443", "10.0.0.11", "wss://gw.example.org:8443/ 10.0.0.11:17000 0.0.0.0:17000"),
        (" https://C1.example.org:17001/ ", nil, "c1.example.org:17001 c1.example.org:17001 [::]:17001"),
        ("fd00::1:22", "fd00::2:17001", "[fd00::1:22]:17000 [fd00::2]:17001 [::]:17001"),
    ])
    func addressDefaults(advertise: String, peer: String?, expected: String) throws {
        let addresses = try ControllerAddresses(.init(advertise: [advertise], peer: peer))
        #expect("\(addresses.advertise[0]) \(addresses.peer) \(addresses.listen)" == expected)
    }

    @Test func omittedAddressesStayAsTheyWere() throws {
        let earlier = ControllerAddresses.Options(advertise: ["a"], peer: "b", listen: "10.0.0.11")
        #expect(try ControllerAddresses(.init(advertise: []), earlier: earlier) == ControllerAddresses(earlier))
        #expect(try ControllerAddresses(.init(advertise: ["c"]), earlier: earlier).peer.description == "b:17000")
        #expect(try initialised().record?.controller?.advertise == ["203.0.113.11"])
    }

    @Test(arguments: [[], [""], ["0.0.0.0"], [":17000"], ["10.0.0.256"], ["https://a.example.org"], ["a:70000"], ["a\"b"]])
    func unusableAddresses(advertise: [String]) {
        expectRefusal(.usage, "--advertise") { try ControllerAddresses(.init(advertise: advertise)) }
    }
}
