import Addresses
import Enrolment
import Settings
import Support

/// What `gotunnelctl join` asks of the servers. It exists only if this machine may join.
package struct JoinRequest: Sendable {
    package let name: String
    package let origin: SetupRecord.Origin
    /// Identifies this request to the servers, and becomes a worker's credential.
    package let token: String
    /// Nil unless the controllers dial this worker.
    package private(set) var listen: HostPort?
    let existing: Installation
    private let addresses: [String]

    /// - Parameters:
    ///   - invited: the names that the invitation admits.
    ///   - newToken: used unless an unfinished join with the same invitation left one.
    ///   - addresses: of the invitation, for a `leave` after an interruption.
    ///   - isEnrolled: the invitation's cluster accepts this worker's token. A cluster that was rebuilt by an import has a new id.
    package init(
        _ existing: Installation, name requested: String?, invited: NamePattern, origin: SetupRecord.Origin, newToken: String,
        addresses: [String] = [], isEnrolled: Bool = false
    ) throws(SetupError) {
        if !isEnrolled { try Self.check(existing, canJoin: origin.cluster) }
        name = try existing.name(requested: requested ?? Self.newHostName(existing, invited), mayChange: existing.role == .client)
        guard invited.matches(name) else {
            let remedy =
                existing.record == nil || existing.role == .client
                ? ", or pass --name \(invited.isExact ? invited.description : "NAME")" : ""
            throw SetupError(
                .usage, "the invitation is for \(invited), but this machine is \(name); get an invitation for \(name)\(remedy)")
        }
        token = Self.unfinishedToken(existing, name: name, origin: origin) ?? newToken
        self.addresses = addresses
        self.origin = origin
        self.existing = existing
    }

    /// A new token leaves the listener where it is, which may be behind a port forward. A pattern does not say who is dialled.
    package mutating func chooseListenAddress(requested: String?, for invitation: Invitation) throws {
        if let dial = invitation.place.dial {
            listen = try ControllerAddresses.listening(requested ?? existing.dialledListen?.description, dialledAt: dial)
        } else if !invitation.terms.names.isExact, renewed != nil {
            listen = existing.dialledListen
        }
        if let listen { try existing.expectFree(dialledAt: listen) }
    }

    /// The token of an interrupted run of this very join. The servers may have enrolled it, and used up the invitation for it.
    ///
    /// `join STRING --name w1` that is repeated sends the same token; with another invitation or `--name w2`, it makes a new one.
    private static func unfinishedToken(_ existing: Installation, name: String, origin: SetupRecord.Origin) -> String? {
        guard let pending = PendingJoin(existing.pendingJoin) else { return nil }
        let isSameInvitation: Bool = pending.invitation == origin.invitation
        let isSameName: Bool = pending.name == nil || pending.name == name
        return isSameInvitation && isSameName ? pending.token : nil
    }

    /// The host name, if a worker that has joined before is meant to take it, as a cloned disk on another machine is.
    ///
    /// A disk that was set up on the host w1 now boots as w2. With an invitation for `w*`, it becomes w2. If it had joined as
    /// `--name web`, it stays web, and becomes w2 only with an invitation that does not admit web.
    private static func newHostName(_ existing: Installation, _ invited: NamePattern) -> String? {
        guard existing.role == .client, let record = existing.record else { return nil }
        guard let hostName = Names.processName(existing.machine.hostName), invited.matches(hostName) else { return nil }
        let wasNamedAfterHost: Bool = record.hostName.flatMap { Names.processName($0) } == record.name
        let mayKeepName: Bool = invited.matches(record.name)
        return wasNamedAfterHost || !mayKeepName ? hostName : nil
    }

    private static func check(_ existing: Installation, canJoin cluster: String) throws(SetupError) {
        if let record = existing.record ?? existing.unfinished {
            guard record.origin?.cluster != cluster else { return }
            let state = record.origin == nil ? "started a cluster with gotunnelctl init" : "belongs to another cluster"
            let clone = existing.role == .client ? " (on a cloned disk, with --keep-token)" : ""
            throw SetupError(
                .configuration, "this machine \(state); to join with this invitation, run gotunnelctl leave first\(clone)")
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
        guard let record = existing.record, record.name == name, let secret = existing.secret else { return nil }
        return record.origin == origin || existing.role == .server ? (record, secret) : nil
    }

    /// The record of the worker that takes a new token; nil for any other join.
    var renewed: SetupRecord? { existing.role == .client && existing.record?.name == name ? existing.record : nil }

    /// The machine after `steps`.
    package var prepared: Installation {
        var result = existing
        result.pendingJoin = pendingText
        return result
    }

    /// Stores the token before it is sent. If the answer is lost, the servers recognise the repeated request by it.
    var steps: [Step] {
        [.file(existing.machine.pendingJoin(of: existing.role), contents: pendingText, mode: 0o600, ifDifferent: .replace)]
    }

    private var pendingText: String {
        PendingJoin(invitation: origin.invitation, token: token, name: name, addresses: addresses).text
    }
}
