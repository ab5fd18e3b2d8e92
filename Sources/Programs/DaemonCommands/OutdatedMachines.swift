import AdminClient
import AdminModel
import Daemon
import Support

/// Stops a controller's upgrade that would cut off machines whose release is too old to link with.
///
/// A refused worker may have no other way in than the tunnel, so it has to be upgraded while the running server still links with it.
enum OutdatedMachines {
    /// What every release says of a machine, in its status and in `/v1/nodes`.
    private struct Machine: Decodable {
        let name: String
        let version: String?

        var refusal: String? { self.version.flatMap { Version.refusal(of: self.name, running: $0) } }
    }

    /// The running server passes on only the beginning of the message.
    private static let nameLimit: Int = 5

    /// Asks the running server, which knows the enrolled workers, the connected ones and its peers.
    static func expectNone(askingAt socket: String) async throws {
        // Nobody listens there if the upgrade is to move the socket.
        guard case .live = UnixSocket.probe(socket) else { return }
        let server = AdminClient(socket: socket)
        let running: Machine = try AdminJSON.decode(Machine.self, from: try await server.raw("/v1/status"))
        if let refusal = running.refusal { throw StartupError(refusal, .configuration) }
        // A later server refuses those machines already, so they have nothing to lose.
        guard !Version.isEarlier(Version.oldestLinked, than: running.version ?? "") else { return }
        let machines: [Machine] = try AdminJSON.decode([Machine].self, from: try await server.raw("/v1/nodes"))
        let refusals: [String] = machines.compactMap(\.refusal)
        guard !refusals.isEmpty else { return }
        let rest: [String] =
            refusals.count > Self.nameLimit ? ["\(refusals.count - Self.nameLimit) more in gotunnelctl nodes"] : []
        let remedy = "if one is gone for good, run gotunnelctl remove NAME"
        throw StartupError((refusals.prefix(Self.nameLimit) + rest + [remedy]).joined(separator: "; "), .configuration)
    }
}
