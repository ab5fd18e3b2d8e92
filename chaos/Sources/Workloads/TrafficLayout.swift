/// What each client's applications do. Rates are per second and client.
package struct TrafficLayout: Sendable, Equatable, Codable {
    /// Short requests, each on a new connection (HTTP/1.1).
    package var new: Double = 20
    /// Short requests on kept connections: one of HTTP/2 for all of them, as client-go has it, and one of HTTP/1.1.
    package var get: Double = 20
    /// Long watches, half of them on one HTTP/2 connection, half on HTTP/1.1 connections of their own.
    package var watches = 10
    /// Milliseconds between two events of a watch.
    package var eventInterval = 200
    /// Streams both ways, over HTTP/1.1 with an upgrade.
    package var execs = 4
    /// Large lists per second, and the bytes of one.
    package var lists: Double = 0.5
    package var listBytes = 2 << 20
    /// Uploads per second, and the bytes of one.
    package var uploads: Double = 0.5
    package var uploadBytes = 1 << 20
    /// Seconds after which a request has failed.
    package var patience: Double = 10
    /// Streams through the exposure's mapped port on each server, both ways, as controllers reach kubelets.
    package var mapped = 2

    package init() {}
}
