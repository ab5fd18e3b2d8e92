/// One line of a workload's record file (JSON Lines).
///
/// Times are seconds of CLOCK_MONOTONIC, which all processes of a host share across network namespaces. Durations are seconds.
package struct Observation: Codable, Sendable, Equatable {
    /// The kind of request or stream.
    package enum Kind: String, Codable, Sendable, CaseIterable {
        /// A short request on a new connection.
        case new
        /// A short request on a kept-alive connection.
        case get
        /// A large response.
        case list
        /// A long response that streams events.
        case watch
        /// A bidirectional stream, as in `kubectl exec`.
        case exec
        /// A large request body.
        case upload
        /// A kubectl command against a real kube-apiserver.
        case kubectl
    }

    /// The event, and the fields that it sets.
    package enum What: String, Codable, Sendable {
        /// A request succeeded, or a stream was closed cleanly at the end of the run: `took`.
        case done
        /// A request failed, or a stream did not open: `took`, `why`.
        case failed
        /// A stream opened: `took` until its first byte.
        case opened
        /// A stream ended prematurely: `took` is its lifetime, `why`.
        case ended
        /// One second of a stream: `count` messages, of which the latest was `took` late.
        case flow
        /// A stream was down or stalled at the end of the run: `t` and `took` of the stall, `why`.
        case silent
        /// Data failed the integrity check: `harm`, `count`, `why`.
        case harm
        /// A server accepted a request that must not be replayed: `id`.
        case accepted
    }

    /// The kind of integrity error.
    package enum Harm: String, Codable, Sendable, CaseIterable {
        case lost, repeated, reordered, corrupt
    }

    /// When it began; for `flow`, `harm` and `ended`, when it was noticed.
    package var t: Double
    /// The observer: a client, a server, an apiserver, or `control` for traffic bypassing the tunnel.
    package var who: String
    package var kind: Kind
    /// "1.1" or "2".
    package var http: String
    package var what: What
    package var took: Double?
    package var why: String?
    package var harm: Harm?
    package var count: Int?
    /// For `accepted`: identifies the request within the run.
    package var id: String?
    /// Which apiserver answered.
    package var by: String?

    package init(
        t: Double, who: String, kind: Kind, http: String, what: What, took: Double? = nil, why: String? = nil,
        harm: Harm? = nil, count: Int? = nil, id: String? = nil, by: String? = nil
    ) {
        self.t = t
        self.who = who
        self.kind = kind
        self.http = http
        self.what = what
        self.took = took
        self.why = why
        self.harm = harm
        self.count = count
        self.id = id
        self.by = by
    }

    /// Whether this is the outcome of a request rather than an event of a stream.
    package var isRequest: Bool {
        switch self.kind {
        case .new, .get, .list, .upload, .kubectl: self.what == .done || self.what == .failed
        case .watch, .exec: false
        }
    }
}
