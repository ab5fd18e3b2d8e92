import Support

/// The admin API of enrolment. Changes need a quorum, and throw 503 without one; queries read this server's copy.
package protocol AdminEnrolment: Sendable {
    func list() -> EnrolmentList
    func invite(_ request: InviteRequest) async throws -> InviteResult
    /// - Parameter name: a worker, or the pattern or id of an open invitation. Throws 404 for anything else.
    func revoke(_ name: String, dryRun: Bool) async throws -> ActionResult
    func readdress(_ request: ReaddressRequest) async throws -> ActionResult
    func export() -> EnrolmentBackup
    /// Adds the workers whose names are not enrolled, and the cluster settings if there are none.
    func restore(_ backup: EnrolmentBackup) async throws -> ActionResult
}

/// Body of `POST /v1/enrolment/invite`.
package struct InviteRequest: Codable, Sendable {
    /// A name or a pattern. For controllers the default is `*`.
    package var name: String?
    package var controller: Bool?
    /// Default 3600.
    package var ttlSeconds: Double?
    /// Default 1.
    package var uses: Int?
    package var replace: Bool?
    /// Revoke its workers once they have been offline this long.
    package var ephemeralSeconds: Double?
    /// Where the servers dial the worker: `HOST` or `HOST:PORT`.
    package var dial: String?
    /// The InternalIP of an ordinary Node.
    package var nodeIp: String?
    /// False keeps its workers off the node network. True ends that, and makes a worker of an ordinary Node.
    package var nodeAddress: Bool?
    /// For `gotunnelctl init`: only the first such request makes an invitation. Later ones return it while it is open, else 404.
    package var initial: Bool?
    /// Only check the request. The answer's `string` is empty.
    package var dryRun: Bool?

    package init(
        name: String?, controller: Bool? = nil, ttlSeconds: Double? = nil, uses: Int? = nil, replace: Bool? = nil,
        dryRun: Bool? = nil
    ) {
        self.name = name
        self.controller = controller
        self.ttlSeconds = ttlSeconds
        self.uses = uses
        self.replace = replace
        self.dryRun = dryRun
    }
}

/// Body of `POST /v1/enrolment/revoke`.
package struct RevokeRequest: Codable, Sendable {
    package var name: String
    /// Only say what would be revoked.
    package var dryRun: Bool?

    package init(name: String, dryRun: Bool? = nil) {
        self.name = name
        self.dryRun = dryRun
    }
}

/// Body of `POST /v1/enrolment/readdress`.
package struct ReaddressRequest: Codable, Sendable {
    package var name: String
    package var dial: String
    /// Whether to change the address even if the worker does not answer there.
    package var force: Bool?
    package var dryRun: Bool?

    package init(name: String, dial: String, force: Bool?, dryRun: Bool?) {
        self.name = name
        self.dial = dial
        self.force = force
        self.dryRun = dryRun
    }
}

package struct InviteResult: Codable, Sendable {
    /// The argument of `gotunnelctl join`. It is a secret.
    package var string: String
    package var invitation: InvitationRow
    /// True if an earlier `initial` request has made it; left out otherwise.
    package var existed: Bool?

    package init(string: String, invitation: InvitationRow) {
        self.string = string
        self.invitation = invitation
    }
}

package struct InvitationRow: Codable, Sendable, Equatable {
    package var id: String
    /// `worker` or `controller`.
    package var role: String
    package var names: String
    package var usesLeft: Int
    package var expires: Timestamp
    package var ephemeralSeconds: UInt32?
    package var dial: String?
    package var nodeIp: String?
    package var nodeAddress: Bool?

    package init(id: String, role: String, names: String, usesLeft: Int, expires: Timestamp) {
        self.id = id
        self.role = role
        self.names = names
        self.usesLeft = usesLeft
        self.expires = expires
    }
}

/// `GET /v1/enrolment`: the enrolled workers, and the invitations that can still be used.
package struct EnrolmentList: Codable, Sendable, Equatable {
    package struct Worker: Codable, Sendable, Equatable {
        package var name: String
        /// The id of its token.
        package var token: String
        package var since: Timestamp
        /// The id of a second valid token, while a replacement is unfinished.
        package var nextToken: String?
        package var ephemeralSeconds: UInt32?
        package var dial: String?
        package var nodeIp: String?
        /// False if it is kept off the node network; left out otherwise.
        package var nodeAddress: Bool?

        package init(name: String, token: String, since: Timestamp) {
            self.name = name
            self.token = token
            self.since = since
        }
    }

    package var workers: [Worker]
    package var invitations: [InvitationRow]

    package init(workers: [Worker], invitations: [InvitationRow]) {
        self.workers = workers
        self.invitations = invitations
    }
}
