import AdminModel
import Support
import TestKit
import Workloads

/// Runs commands on the hosts of a running cluster, and reads its status with their `gotunnelctl`.
struct RunningHosts: StatusSource {
    let cluster: RunningCluster
    let caller: any CommandCaller
    /// See `SharedConnections`.
    var sockets: String?
    /// Fed by every status that is read.
    let processes = ProcessTracker()

    @discardableResult
    func run(_ command: HostCommand, timeout: Duration = .seconds(10)) async throws -> [UInt8] {
        let outcome = await self.caller.call(command.onThisMachine(sockets: self.sockets), within: timeout)
        if let failure = outcome.failure { throw TestError("\(command.text): \(failure)") }
        return outcome.output
    }

    /// Throws if the socket belongs to another process than the cluster file says.
    func status(of name: String) async throws -> DaemonStatus {
        let (member, start) = (try self.cluster.member(name), monotonicSeconds())
        let status: DaemonStatus = try await self.query(member, "status")
        let (role, actual): (RunningMember.Role, String) =
            switch status {
            case .server(let status): (.server, status.name)
            case .client(let status): (.client, status.name)
            }
        guard role == member.role, actual == name else {
            let owner = "\(role.rawValue) \(PrintableText.clean(actual))"
            throw TestError("\(member.socket) on \(member.place) belongs to \(owner), not to \(member.role.rawValue) \(name)")
        }
        self.processes.observe(status.process, of: name, at: start)
        return status
    }

    func exposures(on server: String) async throws -> [ExposureRow] {
        try await self.query(self.cluster.member(server), "exposures")
    }

    func waitUntilReady(_ name: String, within timeout: Duration) async throws {
        try await eventually("\(name) to be ready", within: timeout, every: .milliseconds(200)) {
            switch try await self.status(of: name) {
            case .server(let status): status.ready
            case .client(let status): status.ready
            }
        }
    }

    private func query<Value: Decodable>(_ member: RunningMember, _ subcommand: String) async throws -> Value {
        let command = HostCommand(member, [self.cluster.control, subcommand, "--json", "--socket", member.socket])
        let output = try await self.run(command, timeout: .seconds(5))
        do { return try AdminJSON.decode(from: output) } catch {
            throw TestError("\(command.text): not the response of a gotunnel-\(member.role.rawValue) of this version")
        }
    }
}
