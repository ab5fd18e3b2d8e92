import Foundation
import TestKit

extension Deployment {
    /// Runs `body` with an empty deployment in a temporary folder. An error gets the tails of the nodes' logs appended.
    static func with<Result>(
        supervision: Topology.Supervision = .none, isolation: isolated (any Actor)? = #isolation,
        _ body: (Deployment, TemporaryFolder) async throws -> Result
    ) async throws -> Result {
        try await TemporaryFolder.with { folder in
            let programs = URL(filePath: try Programs.server).deletingLastPathComponent().path
            let topology = Topology(directory: folder.path, supervision: supervision)
            return try await Deployment(topology, programs: programs).use { deployment in
                do {
                    return try await body(deployment, folder)
                } catch {
                    let tails = deployment.topology.ids.flatMap { id in
                        ["--- \(id), end of its log:"] + deployment.log(of: id).lines.suffix(25)
                    }
                    throw TestError("\(error)\n\(tails.joined(separator: "\n"))")
                }
            }
        }
    }

    /// The latest process of a node.
    func started(_ id: String) throws -> ChildProcess {
        guard let process = self.process(id) else { throw TestError("expected \(id) to have been started") }
        return process
    }

    func adminAccess(_ id: String) -> AdminAccess { AdminAccess(socket: self.topology.adminSocket(id)) }

    /// Runs one more client for the duration of `body`.
    func withClient(_ client: Topology.Client, _ body: (ChildProcess, AdminAccess) async throws -> Void) async throws {
        try self.configure(client)
        try self.start(client.id)
        try await self.started(client.id).use { try await body($0, self.adminAccess(client.id)) }
    }
}

extension ChildProcess {
    /// Sets its soft limit of file descriptors to `more` above the number that it has open, and returns that limit.
    @discardableResult
    func allowDescriptors(more: Int) async throws -> Int {
        let limit = self.openDescriptors + more
        try await Command.output(of: ["prlimit", "--pid", "\(self.pid)", "--nofile=\(limit):"])
        return limit
    }
}

extension String {
    var lines: [String] { self.split(separator: "\n").map(String.init) }
}
