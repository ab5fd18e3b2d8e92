import Addresses
import ClusterRecords
import Identity
import Kubernetes
import Support
import Testing

@testable import TunnelServer

@Suite struct NodeNameTests {
    private func refusal(
        of address: String = "192.168.1.10", from source: String = "198.51.100.11", isNode: Bool = true, names: String = "pi",
        replaces: Bool = false, _ change: (inout NodeNameCheck) -> Void
    ) throws -> String {
        var check = NodeNameCheck(name: "pi")
        check.node = Node(name: "pi", addresses: [try #require(Host("10.0.0.21"))])
        change(&check)
        let invitation = InvitationRecord(
            terms: InvitationTerms(role: .worker, names: try NamePattern(names), expires: Timestamp(milliseconds: 0)),
            key: AuthenticationKey(tokenID: "a", revealed: Array(repeating: 1, count: 32)), usesLeft: 1, replaces: replaces)
        var applicant = Applicant()
        applicant.addresses = [try #require(IPAddress(address))]
        applicant.isNode = isNode
        return check.refusal(of: applicant, from: IPAddress(source), invitedBy: invitation) ?? "none"
    }

    @Test func aNewMachineInAnotherHomeIsNotTheNodeWithItsNameAndAddress() throws {
        #expect(try self.refusal(of: "10.0.0.21", isNode: false) { _ in }.contains("another machine's Node"))
        #expect(try self.refusal(of: "10.0.0.21", isNode: false) { $0.isServer = true }.contains("name of a controller"))
        #expect(try self.refusal(of: "10.0.0.21", from: "10.0.0.21", isNode: false) { _ in } == "none")
    }

    @Test func anotherMachinesNodeKeepsItsName() throws {
        #expect(
            try self.refusal { _ in }.contains("another machine's Node, at 10.0.0.21; choose another name: get an invitation"))
        #expect(try self.refusal(names: "*") { _ in }.contains("choose another name: repeat this command with --name"))
        #expect(try self.refusal { _ in }.contains("If this machine is that Node, use gotunnelctl invite pi --replace"))
        #expect(try self.refusal(of: "10.0.0.21") { _ in } == "none")
        #expect(try self.refusal { $0.node = nil } == "none")
        #expect(try self.refusal { $0.isLeftByWorker = true } == "none")
        #expect(try self.refusal(replaces: true) { _ in } == "none")
    }

    @Test func noInvitationGivesAwayAControllersName() throws {
        #expect(try self.refusal(replaces: true) { $0.node?.isControlPlane = true }.contains("name of a controller"))
        #expect(try self.refusal(replaces: true) { $0.isServer = true }.contains("name of a controller"))
        #expect(try self.refusal(of: "10.0.0.21") { $0.isServer = true } == "none")
    }
}
