/// The results of `gotunnel-chaos traffic requests`. Times are milliseconds since `startedAtMs`.
package struct RequestsReport: Sendable, Equatable, Codable {
    /// CLOCK_MONOTONIC in milliseconds when the first request was due.
    package let startedAtMs: Double
    /// The time between two requests on one path.
    package let intervalMs: Double
    /// In the order in which they were scheduled.
    package let requests: [RequestResult]

    package init(startedAtMs: Double, intervalMs: Double, requests: [RequestResult]) {
        self.startedAtMs = startedAtMs
        self.intervalMs = intervalMs
        self.requests = requests
    }

    enum CodingKeys: String, CodingKey {
        case startedAtMs = "started_at_ms"
        case intervalMs = "interval_ms"
        case requests
    }
}

/// One HTTPS request on a new connection.
package struct RequestResult: Sendable, Equatable, Codable {
    package enum Path: String, Sendable, Codable, CaseIterable {
        /// Through the tunnel.
        case forward
        /// Bypassing the tunnel: the latency of the machine and the generator themselves.
        case control
    }

    package let path: Path
    /// When it was due. The other times count from here, so a late start shows as latency.
    package let atMs: Double
    /// Until the response was complete or the request failed.
    package let tookMs: Double
    /// Until the TCP connection was established.
    package let connectedMs: Double?
    /// Until the TLS handshake was complete.
    package let tlsMs: Double?
    /// Whether a complete 2xx response arrived.
    package let ok: Bool
    /// Why it failed: printable, at most 200 bytes.
    package let error: String?
    /// The backend that responded.
    package let server: String?

    package init(
        path: Path, atMs: Double, tookMs: Double, connectedMs: Double?, tlsMs: Double?, ok: Bool, error: String?,
        server: String?
    ) {
        self.path = path
        self.atMs = atMs
        self.tookMs = tookMs
        self.connectedMs = connectedMs
        self.tlsMs = tlsMs
        self.ok = ok
        self.error = error
        self.server = server
    }

    enum CodingKeys: String, CodingKey {
        case path, ok, error, server
        case atMs = "at_ms"
        case tookMs = "took_ms"
        case connectedMs = "connected_ms"
        case tlsMs = "tls_ms"
    }

    /// Encodes nil as `null` instead of omitting the key.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(path, forKey: .path)
        try container.encode(atMs, forKey: .atMs)
        try container.encode(tookMs, forKey: .tookMs)
        try container.encode(connectedMs, forKey: .connectedMs)
        try container.encode(tlsMs, forKey: .tlsMs)
        try container.encode(ok, forKey: .ok)
        try container.encode(error, forKey: .error)
        try container.encode(server, forKey: .server)
    }
}

/// The results of `gotunnel-chaos traffic streams`. Times are milliseconds since `startedAtMs`.
package struct StreamsReport: Sendable, Equatable, Codable {
    /// CLOCK_MONOTONIC in milliseconds when the first stream was dialled.
    package let startedAtMs: Double
    /// By id.
    package let streams: [StreamResult]
    /// For each second of the run, the longest gap on any stream that ended in it.
    package let stallsMs: [Double]

    package init(startedAtMs: Double, streams: [StreamResult], stallsMs: [Double] = []) {
        self.startedAtMs = startedAtMs
        self.streams = streams
        self.stallsMs = stallsMs
    }

    enum CodingKeys: String, CodingKey {
        case startedAtMs = "started_at_ms"
        case stallsMs = "stalls_ms"
        case streams
    }
}

/// One bidirectional pattern stream.
package struct StreamResult: Sendable, Equatable, Codable {
    package enum End: String, Sendable, Codable, CaseIterable {
        /// It was still open at the end of the run.
        case open
        /// Both trailers were exchanged and every byte arrived.
        case finished
        /// The connection was reset, or failed with another visible error.
        case reset
        /// A FIN without a trailer: silent truncation.
        case eof
        /// Verification failed; `error` says where.
        case corrupt
        /// The backend's header did not arrive in time.
        case timeout
        /// The TCP connection could not be established.
        case failed
    }

    /// From 1.
    package let id: Int
    /// The name in the backend's header.
    package let server: String?
    /// When the backend's header arrived.
    package let openedAtMs: Double?
    /// Nil for ``End/open``.
    package let endedAtMs: Double?
    package let end: End
    /// Bytes written to the socket.
    package let bytesUp: UInt64
    /// Bytes received and verified.
    package let bytesDown: UInt64
    /// The longest time without data while the stream was open.
    package let longestGapMs: Double
    /// When it began; nil when the stream never opened.
    package let longestGapAtMs: Double?
    /// Details of an end other than ``End/open`` and ``End/finished``: printable, at most 200 bytes.
    package let error: String?
    /// The diagnosis of a corrupt stream: lost, doubled, reordered, changed or unknown.
    package let harm: String?

    package init(
        id: Int, server: String?, openedAtMs: Double?, endedAtMs: Double?, end: End, bytesUp: UInt64, bytesDown: UInt64,
        longestGapMs: Double, longestGapAtMs: Double?, error: String?, harm: String? = nil
    ) {
        self.id = id
        self.server = server
        self.openedAtMs = openedAtMs
        self.endedAtMs = endedAtMs
        self.end = end
        self.bytesUp = bytesUp
        self.bytesDown = bytesDown
        self.longestGapMs = longestGapMs
        self.longestGapAtMs = longestGapAtMs
        self.error = error
        self.harm = harm
    }

    enum CodingKeys: String, CodingKey {
        case id, server, end, error, harm
        case openedAtMs = "opened_at_ms"
        case endedAtMs = "ended_at_ms"
        case bytesUp = "bytes_up"
        case bytesDown = "bytes_down"
        case longestGapMs = "longest_gap_ms"
        case longestGapAtMs = "longest_gap_at_ms"
    }

    /// Encodes nil as `null` instead of omitting the key.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(id, forKey: .id)
        try container.encode(server, forKey: .server)
        try container.encode(openedAtMs, forKey: .openedAtMs)
        try container.encode(endedAtMs, forKey: .endedAtMs)
        try container.encode(end, forKey: .end)
        try container.encode(bytesUp, forKey: .bytesUp)
        try container.encode(bytesDown, forKey: .bytesDown)
        try container.encode(longestGapMs, forKey: .longestGapMs)
        try container.encode(longestGapAtMs, forKey: .longestGapAtMs)
        try container.encode(error, forKey: .error)
        try container.encode(harm, forKey: .harm)
    }
}
