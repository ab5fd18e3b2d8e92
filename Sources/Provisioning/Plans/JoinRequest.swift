import Settings
import Support

/// The part of `gotunnelctl join` before a server is asked: whether this machine may join, and with which token.
package struct JoinRequest: Sendable {
    package let name: String
    package let origin: SetupRecord.Origin
    /// Identifies this request to the servers, and becomes a worker's credential.
    package let token: String
    private let existing: Installation

    /// - Parameters:
    ///   - invited: the names that the invitation admits.
    ///   - newToken: used unless an unfinished join with the same invitation left one.
    package init(
        _ existing: Installation, name requested: String?, invited: NamePattern, origin: SetupRecord.Origin, newToken: String
    ) throws(SetupError) {
        try Self.check(existing, canJoin: origin.cluster)
        name = try existing.name(requested: requested)
        guard invited.matches(name) else {
            let remedy = existing.record == nil ? ", or pass --name \(invited.isExact ? invited.description : "NAME")" : ""
            throw SetupError(
                .usage, "the invitation is for \(invited), but this machine is \(name); get an invitation for \(name)\(remedy)")
        }
        let pending = existing.pendingJoin?.split(whereSeparator: \.isWhitespace).map(String.init) ?? []
        token = pending.count == 2 && pending[0] == origin.invitation ? pending[1] : newToken
        self.origin = origin
        self.existing = existing
    }

    private static func check(_ existing: Installation, canJoin cluster: String) throws(SetupError) {
        if let record = existing.record {
            guard record.origin?.cluster != cluster else { return }
            let state = record.origin == nil ? "started a cluster with gotunnelctl init" : "belongs to another cluster"
            throw SetupError(.configuration, "this machine \(state); to join with this invitation, run gotunnelctl leave first")
        }
        if existing.configuration != nil, existing.pendingJoin == nil { throw existing.handWritten }
        if existing.hasClusterState {
            throw SetupError(
                .configuration,
                "\(existing.machine.stateDirectory(of: existing.role)) holds the state of an earlier server; move it away first")
        }
        if existing.secret != nil, existing.pendingJoin == nil {
            throw SetupError(.configuration, "\(existing.secretPath) was not written by gotunnelctl; move it away first")
        }
    }

    /// The record and the secret of an earlier run that makes asking unnecessary. A worker asks with each new invitation,
    /// which is how it gets a new token after a revocation.
    package var completed: (record: SetupRecord, secret: String)? {
        guard let record = existing.record, let secret = existing.secret else { return nil }
        return record.origin == origin || existing.role == .server ? (record, secret) : nil
    }

    /// The machine after `steps`.
    package var prepared: Installation {
        var result = existing
        result.pendingJoin = pendingText
        return result
    }

    /// Stores the token before it is sent. If the answer is lost, the servers recognise the repeated request by it.
    package var steps: [Step] {
        [.file(existing.machine.pendingJoin(of: existing.role), contents: pendingText, mode: 0o600, ifDifferent: .replace)]
    }

    private var pendingText: String { "\(origin.invitation) \(token)\n" }
}
