/// What the applications of one host do: the input of `gotunnel-chaos load`.
package struct LoadPlan: Codable, Sendable, Equatable {
    /// The name in records and request IDs.
    package var who: String
    /// `IP:PORT` of a client's forward or of an apiserver; nil sends no requests.
    package var apiserver: String?
    /// `IP:PORT` of each mapped port to open exec streams to.
    package var mapped: [String] = []
    package var streamsPerMapped = 1
    /// `IP:PORT` on which this host accepts such streams.
    package var kubelet: String?
    package var traffic: TrafficProfile

    package init(who: String, traffic: TrafficProfile) {
        self.who = who
        self.traffic = traffic
    }
}

/// `traffic:` of a scenario. Rates are per second and client.
package struct TrafficProfile: Sendable, Equatable, Codable {
    /// Short HTTP/1.1 requests, each on a new connection.
    package var new: Double = 20
    /// Short requests, alternating between a shared HTTP/2 connection, as in client-go, and a kept-alive HTTP/1.1 connection.
    package var get: Double = 20
    /// Half of the watches share the HTTP/2 connection; the others have an HTTP/1.1 connection each.
    package var watches = 10
    /// Milliseconds between two events of a watch.
    package var eventInterval = 200
    /// Bidirectional streams over upgraded HTTP/1.1 connections.
    package var execs = 4
    package var lists: Double = 0.5
    package var listBytes = 2 << 20
    package var uploads: Double = 0.5
    package var uploadBytes = 1 << 20
    /// Seconds after which a request fails.
    package var timeout: Double = 10
    /// Bidirectional streams from each server to each client's mapped port, as from controllers to kubelets.
    package var mapped = 2
    /// Requests for a further dynamic port. The harness makes them, so this is no part of the encoded plan.
    package var newPorts: Double = 0

    package init() {}

    private enum CodingKeys: String, CodingKey {
        case new, get, watches, eventInterval, execs, lists, listBytes, uploads, uploadBytes, timeout, mapped
    }
}
