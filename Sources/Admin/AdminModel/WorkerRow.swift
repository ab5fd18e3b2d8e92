import Support

/// An enrolled worker, or another client that has a session; a row of `/v1/workers`.
package struct WorkerRow: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable {
        /// The worker has a link to at least one server.
        case online
        case offline
    }

    package enum LinkEnd: String, Codable, Sendable {
        /// The worker's packets stopped coming, as when a line or the power fails.
        case silent
        /// One end closed or reset it, as when the client stops.
        case closed
    }

    /// The worker's session on one server.
    package struct Link: Codable, Sendable, Equatable {
        package var server: String
        /// False while the session waits for a new link.
        package var linked: Bool
        /// Left out if that server has not reported them.
        package var streams: Int?
        package var rttSeconds: Double?
        /// True if another server forwards the link; left out otherwise.
        package var forwarded: Bool?

        private enum CodingKeys: String, CodingKey {
            case server, linked, streams, rttSeconds, forwarded
        }

        package init(server: String, linked: Bool, streams: Int? = nil, rttSeconds: Double? = nil) {
            self.server = server
            self.linked = linked
            self.streams = streams
            self.rttSeconds = rttSeconds
        }
    }

    package var name: String
    package var state: State
    /// False for a client with a hand-written token or a certificate.
    package var enrolled: Bool
    /// `null`, like `version` and `addr`, if no server has a record of it.
    @OrNull package var lastSeen: Timestamp?
    @OrNull package var version: String?
    /// Where its latest link came from.
    @OrNull package var addr: String?
    /// Bytes received from it and sent to it, by all servers and in all sessions.
    package var bytesIn: Int
    package var bytesOut: Int
    package var links: [Link]
    package var node: ClientRow.Node?
    /// The worker's address in the node network; left out if it has none.
    package var nodeAddress: String?
    /// The version of its package; left out if that says no more than `version`.
    package var build: String?
    /// What it reports of itself while it is online; left out if there is nothing.
    package var findings: [ReportedFinding]?
    /// Only while it is offline: what it last reported, and how its last link ended. Left out if this server has not seen that.
    package var lastFindings: [ReportedFinding]?
    package var linkEnd: LinkEnd?

    private enum CodingKeys: String, CodingKey {
        case name, state, enrolled, lastSeen, version, addr, bytesIn, bytesOut, links, node, nodeAddress, build, findings
        case lastFindings, linkEnd
    }

    package init(
        name: String, state: State, enrolled: Bool = true, lastSeen: Timestamp? = nil, version: String? = nil,
        addr: String? = nil, bytesIn: Int = 0, bytesOut: Int = 0, links: [Link] = []
    ) {
        self.name = name
        self.state = state
        self.enrolled = enrolled
        self.links = links
        self.bytesIn = bytesIn
        self.bytesOut = bytesOut
        self._lastSeen = OrNull(wrappedValue: lastSeen)
        self._version = OrNull(wrappedValue: version)
        self._addr = OrNull(wrappedValue: addr)
    }
}

/// The counts of `/v1/workers`.
package struct WorkerTotals: Codable, Sendable, Equatable {
    package static let nameLimit = 10

    package var online: Int
    package var offline: Int
    /// The first ``nameLimit``, sorted.
    package var offlineNames: [String]
    /// The ephemeral workers among the offline ones that may be cut off rather than gone; left out if there are none.
    package var kept: Int?
    package var keptNames: [String]?

    private enum CodingKeys: String, CodingKey {
        case online, offline, offlineNames, kept, keptNames
    }

    package init(online: Int, offline: Int, offlineNames: [String]) {
        self.online = online
        self.offline = offline
        self.offlineNames = offlineNames
    }

    /// Names the offline workers; nil if there are none.
    package var warning: String? {
        guard self.offline > 0 else { return nil }
        return "\(self.offline == 1 ? "1 worker is" : "\(self.offline) workers are") offline: "
            + Self.list(self.offlineNames, of: self.offline)
    }

    /// Names the kept workers; nil if there are none.
    package var keptWarning: String? {
        guard let kept, let keptNames else { return nil }
        return "\(kept == 1 ? "1 ephemeral worker is" : "\(kept) ephemeral workers are") not revoked, because "
            + "\(kept == 1 ? "it" : "they") may be cut off rather than gone: " + Self.list(keptNames, of: kept)
    }

    private static func list(_ names: [String], of count: Int) -> String {
        names.joined(separator: ", ") + (count > names.count ? " and \(count - names.count) more" : "")
    }
}

/// How many of the online workers run one build.
package struct VersionCount: Codable, Sendable, Equatable {
    package var version: String
    package var count: Int

    private enum CodingKeys: String, CodingKey { case version, count }

    package init(version: String, count: Int) {
        self.version = version
        self.count = count
    }
}
