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
        let pending = PendingJoin(existing.pendingJoin)
        token =
            pending.flatMap { [name] in $0.invitation == origin.invitation && $0.name ?? name == name ? $0.token : nil }
            ?? newToken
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

    /// The host name, if a worker that has joined before is meant to take it, as a cloned disk on another machine is.
    private static func newHostName(_ existing: Installation, _ invited: NamePattern) -> String? {
        guard existing.role == .client, let record = existing.record, let host = Names.processName(existing.machine.hostName),
            invited.matches(host)
        else { return nil }
        let wasNamedAfterHost = record.hostName.flatMap { Names.processName($0) } == record.name
        return wasNamedAfterHost || !invited.matches(record.name) ? host : nil
    }

    private static func check(_ existing: Installation, canJoin cluster: String) throws(SetupError) {
        if let record = existing.record {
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
