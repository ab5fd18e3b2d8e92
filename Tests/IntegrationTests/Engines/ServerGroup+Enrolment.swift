import AdminModel
import Enrolment
import Identity
import TLSProviders
import TestKit
import Testing
import TunnelTransport
import TunnelWire

/// Enrolment through the library that `gotunnelctl join` uses, so that a test can choose the server that gets a request.
extension ServerGroup {
    /// Returns when the servers, by default all, know the invitation.
    func invite(
        _ names: String, uses: Int = 1, at server: GroupServer, knownTo servers: [GroupServer]? = nil
    ) async throws
        -> Invitation
    {
        let result = try await self.deployment.admin(server.name).invite(InviteRequest(name: names, uses: uses))
        for server in servers ?? self.servers {
            try await eventually("\(server.name) to know the invitation") {
                try await self.deployment.admin(server.name).enrolment().invitations.contains(result.invitation)
            }
        }
        return try Invitation(parsing: result.string)
    }

    /// Joins with the token in `NAME.token` of the group's folder, which is created if it does not exist.
    func join(_ invitation: Invitation, as name: String, at server: GroupServer) async throws {
        let file = self.folder["\(name).token"]
        if !self.folder.has("\(name).token") { try await Command.output(of: [Programs.ctl, "token", "new", "--output", file]) }
        var invitation = invitation
        invitation.addresses = [PeerAddress(host: server.node.host.address, port: UInt16(server.linkPort))]
        _ = try await EnrolmentClient(tls: .dialer()).join(invitation, name: name, credential: Token(readFile(file)))
    }

    func enrol(_ name: String) async throws {
        try await self.join(try await self.invite(name, at: self.servers[0]), as: name, at: self.servers[0])
    }

    /// Starts a client with the token that it has joined with, and a link to every server.
    func startEnrolled(_ name: String) async throws {
        var client = Topology.Client(id: name, servers: self.servers.map(\.address))
        (client.links, client.token) = (self.servers.count, "\(name).token")
        try self.deployment.configure(client)
        try self.deployment.start(name)
    }

    /// Waits until the servers list exactly these workers.
    func expectEnrolled(_ names: [String], at servers: [GroupServer]? = nil) async throws {
        for server in servers ?? self.servers {
            try await eventually("\(server.name) to list the workers \(names)", within: Self.engineTimeout) {
                let listed = try await self.deployment.admin(server.name).enrolment().workers.map(\.name)
                guard listed.sorted() == names.sorted() else { throw TestError("it lists \(listed)") }
                return true
            }
        }
    }

    /// Expects that no server accepts the token that a worker has joined with.
    func expectRefused(_ name: String) async throws {
        let key = AuthenticationKey(try Token(self.folder.read("\(name).token")), for: .clientToken)
        let link = RequestLink(name: name, credential: .token(key), tls: try .dialer())
        for server in self.servers {
            do throws(RequestLink.Failure) {
                _ = try await link.probe(host: server.node.host.address, port: server.linkPort)
                Issue.record("\(server.name) accepts the token of \(name)")
            } catch {
                #expect(error.error.failure == .authentication, "\(server.name): \(error)")
            }
        }
    }
}
