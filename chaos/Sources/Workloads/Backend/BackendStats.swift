/// A backend's counters since its start: the body of `GET /stats`.
package struct BackendStats: Sendable, Equatable, Codable {
    /// HTTPS connections accepted, except probes. Connections without a request count too, so that abandoned hedged opens show
    /// up in `https_connections / requests`.
    package var httpsConnections = 0
    /// HTTPS connections whose first request was for `/readyz` or `/stats`.
    package var probeConnections = 0
    /// Requests served, except for `/readyz` and `/stats`.
    package var requests = 0
    /// Connections accepted by the pattern listener, including health checks.
    package var patternConnections = 0
    /// Those that sent a stream header.
    package var patternStreams = 0
    /// Streams that ended cleanly with every byte.
    package var finished = 0
    /// Streams that failed verification.
    package var corrupt = 0
    /// The corrupt streams by diagnosis: lost, doubled, reordered, changed or unknown.
    package var harms: [String: Int] = [:]
    /// Streams that were reset.
    package var reset = 0
    /// Streams that received a FIN without a trailer.
    package var eof = 0

    package init() {}

    enum CodingKeys: String, CodingKey {
        case httpsConnections = "https_connections"
        case probeConnections = "probe_connections"
        case requests
        case patternConnections = "pattern_connections"
        case patternStreams = "pattern_streams"
        case finished, corrupt, harms, reset, eof
    }
}

extension BackendStats {
    package static func + (one: BackendStats, other: BackendStats) -> BackendStats {
        var sum = one
        sum.httpsConnections += other.httpsConnections
        sum.probeConnections += other.probeConnections
        sum.requests += other.requests
        sum.patternConnections += other.patternConnections
        sum.patternStreams += other.patternStreams
        sum.finished += other.finished
        sum.corrupt += other.corrupt
        sum.harms.merge(other.harms, uniquingKeysWith: +)
        sum.reset += other.reset
        sum.eof += other.eof
        return sum
    }
}
