import Provisioning
import Settings
import Support
import Testing

@Suite struct JoinRequestTests {
    private let second = SetupRecord.Origin(cluster: "aa", invitationText: "second")

    private func request(
        _ existing: Installation, name: String? = nil, invited: String = "*", origin: SetupRecord.Origin = origin,
        newToken: String = "new-token"
    ) throws -> JoinRequest {
        try JoinRequest(existing, name: name, invited: NamePattern(invited), origin: origin, newToken: newToken)
    }

    @Test func theNameIsTheHostsAndMustBeInvited() throws {
        let fresh = Installation(.client, on: Machine(hostName: "w2", usesSystemd: true))
        #expect(try request(fresh, invited: "w*").name == "w2")
        #expect(try request(fresh, name: "W1", invited: "w1").name == "w1")
        expectRefusal(.usage, "is for w1, but this machine is w2") { try request(fresh, invited: "w1") }
        expectRefusal(.usage, "not a valid name") { try request(fresh, name: "w_1") }
        #expect(try request(joinedWorker(), name: "w2").name == "w2")
    }

    @Test func aRetryOffersTheSameTokenButAnotherInvitationDoesNot() throws {
        let interrupted = try request(Installation(.client, on: managed), newToken: "offered").prepared
        #expect(try request(interrupted).token == "offered")
        #expect(try request(interrupted, origin: second).token == "new-token")
    }

    @Test func aRepeatedJoinNeedsNoServerAndANewInvitationGetsANewToken() throws {
        #expect(try request(joinedWorker()).completed?.secret == "old-token")
        let renewed = try request(joinedWorker(), origin: second)
        #expect(renewed.completed == nil && renewed.token == "new-token")
    }

    @Test func whatAMachineAlreadyHasIsProtected() throws {
        let foreign = SetupRecord.Origin(cluster: "bb", invitationText: "foreign")
        expectRefusal(.configuration, "another cluster") { try request(joinedWorker(), origin: foreign) }
        expectRefusal(.configuration, "gotunnelctl init") { try request(initialised()) }
        var existing = Installation(.server, on: managed)
        existing.secret = "theirs"
        expectRefusal(.configuration, "cluster-secret was not written") { try request(existing) }
        existing.hasClusterState = true
        expectRefusal(.configuration, "an earlier server") { try request(existing) }
        existing.configuration = "server: {}"
        expectRefusal(.configuration, "server.yaml was not written") { try request(existing) }
    }

    @Test(arguments: [
        "gtj1_abc-def", "\u{feff}gtj1_abc-def\r\n", "\u{201e}gtj1_abc-def\u{201c}", "gtj1_abc\r\n  -def\n", "gtj1_abc\\\n-def",
        "w1# sudo /usr/bin/gotunnelctl\u{a0}join gtj1_abc-def && kubeadm join", "Please run gtj1_abc-def.\n\nThanks, IT",
        "> join gt\n> j1_ab\n> > c-def --proxy none", "AB> gtj1_abc\nAB> -def", "_gtj1_abc-def_", "gtj1_abc=\n-def-- \nIT",
        "They start with gtj1_ like this: gtj1_abc-def", "join gtj1_ab\nSent from my phone\nc-def",
        // UTF-16 and Windows-1252, decoded as UTF-8.
        "\u{fffd}\u{fffd}" + "join gtj1_abc\r\n-def\r\n".unicodeScalars.map { "\($0)\0" }.joined(),
        "\u{fffd}gtj1_abc-def\u{fffd}",
    ])
    func pastedInvitations(text: String) {
        #expect(PastedInvitation.extract(from: text) { $0 == "gtj1_abc-def" } == "gtj1_abc-def")
        #expect(PastedInvitation.extract(from: text) { _ in false } == "gtj1_")
    }

    @Test func aCloneTakesItsOwnNameAndANewInstallation() throws {
        var record = try #require(joinedWorker().record)
        record.hostName = "w1"
        var clone = try joinedWorker(on: Machine(hostName: "w2", usesSystemd: true))
        clone.record?.hostName = record.hostName
        let request = try JoinRequest(clone, name: nil, invited: NamePattern("w*"), origin: origin, newToken: "new")
        #expect(request.name == "w2" && request.completed == nil)
        record.name = request.name
        let plan = try SetupPlan.worker(clone, record: record, token: request.token)
        #expect(try plan.fileSteps().contains { $0.summary == "remove /var/lib/gotunnel/client/installation-id" })
        #expect(try clone.after(plan).settings.client?.name == "w2")
    }
}
