import Foundation
import TestKit
import Testing

#if canImport(Glibc)
import Glibc
#endif

/// A server that tries to join as a peer and must be rejected.
struct Stranger: Sendable {
    let server: GroupServer
    let group: ServerGroup

    /// Restarts it with one peer to dial. The arguments override the group's configuration.
    func comes(
        to peer: GroupServer, name: String? = nil, secret: String = GroupServer.secret, token: String? = nil,
        emptiesState: Bool = true
    ) async throws {
        try self.group.folder.write(self.server.secretFile, secret)
        try self.group.folder.write(self.server.tokenFile, token ?? self.group.folder.read("token"))
        try await self.start(peers: [peer, self.server], name: name, emptiesState: emptiesState)
    }

    /// Starts it as a cluster of one and waits until it has bootstrapped.
    func bootstrapsAlone() async throws {
        try self.group.folder.write(self.server.secretFile, GroupServer.secret)
        try await self.start(peers: [self.server], name: nil, emptiesState: true)
        try await eventually("\(self.server.name) to lead itself", within: .seconds(20)) {
            let status = try await self.server.admin.status()
            return status["leader"].text == self.server.name && status["cluster"].text != nil
        }
    }

    private func start(peers: [GroupServer], name: String?, emptiesState: Bool) async throws {
        await self.group.deployment.kill(self.server.name)
        if emptiesState { self.group.deployment.eraseState(of: self.server.name) }
        try self.group.write(self.server) { node in
            node.name = name ?? node.name
            node.cluster?.peers = peers.map(\.address)
        }
        try await self.group.start([self.server])
    }

    /// Expects that both ends log the reason, and that it has joined no cluster.
    ///
    /// - Parameters:
    ///   - cause: the cause in its own log.
    ///   - reason: part of the log line at the other end.
    ///   - isKnown: whether it is refused after it has authenticated.
    func expectRefusal(_ cause: String, _ peer: GroupServer, _ reason: String, isKnown: Bool = false) async throws {
        let (server, own) = (self.server, try self.server.program)
        // The log spans restarts: a line from an earlier run has a different cause or address.
        let line = try await eventually("\(server.name) to say that it was refused", within: .seconds(20)) {
            own.logLines.last {
                $0.contains("cannot reach peer") && $0.contains("address=\(peer.address) cause=\(cause) ")
            }
        }
        #expect(line.contains("WARNING"), "\(line)")
        #expect(
            line.contains(cause == "authentication" ? "reason=\"authentication failed: wrong cluster secret" : reason), "\(line)")
        let theirs = try await eventually("\(peer.name) to say that it refused", within: .seconds(20)) {
            try peer.program.logLines.last {
                $0.contains(isKnown ? "peer is refused" : "handshake failed") && $0.contains(reason)
            }
        }
        #expect(theirs.contains("WARNING") && (isKnown || theirs.contains("reason=\(cause) ")), "\(theirs)")
        #expect(own.isRunning, "expected it to serve its clients and to try again")
        // It logs the refusal just before it concludes that no peer has settings for it.
        let status = try await eventually("\(server.name) to be ready", within: .seconds(20)) {
            let status = try await server.admin.status()
            return status["ready"].bool == true ? status : nil
        }
        // The refused address is listed once the status has been refreshed.
        #expect(status["peers"].items.allSatisfy { $0["state"].text == "unlinked" }, "\(status)")
        #expect(status["role"].text != "follower" || status["leader"] == .null, "\(status)")
        for member in group.servers where member !== server && group.deployment.process(member.name) != nil {
            let known = try await member.admin.status()["peers"].items
            #expect(!known.contains { $0["addr"].text == server.address }, "\(member.name) knows it: \(known)")
        }
    }
}
