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
        expectRefusal(.configuration, "already the worker w1") { try request(joinedWorker(), name: "w2") }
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
        "abc-def", "abc-def\r\n", "\u{feff}abc-def", "  'abc-def' ", "\u{201c}abc-def\u{201d}", "abc\r\n  -def\n", "abc\\\n-def",
        "w1# sudo /usr/bin/gotunnelctl\u{a0}join abc-def && kubeadm join",
        "Run:\n gotunnelctl join abc-def --advertise ADDRESS\n",
    ])
    func pastedInvitations(text: String) {
        #expect(PastedInvitation.extract(from: text) == "abc-def")
    }
}
