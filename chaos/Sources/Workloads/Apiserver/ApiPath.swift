import NIOCore

/// A request to the stand-in apiserver.
enum ApiPath: Sendable, Equatable {
    case ready
    case echo(id: String)
    case list(id: String, blocks: Int)
    case watch(from: UInt64)
    case upload(id: String)
    /// A list of Kubernetes objects, or a watch of them that lasts so many seconds.
    case objects(StandInCluster.Resource, watchSeconds: UInt16?)

    static let exec = "/api/v1/exec"
    static let echoSize = 256
    /// The unit of lists and uploads.
    static let blockSize = 16 << 10
    private static let maxBlocks = 8_192
    private static let maxIDLength = 200

    init?(_ uri: String) {
        let parts = uri.split(separator: "?", maxSplits: 1)
        var fields: [Substring: Substring] = [:]
        for field in (parts.count > 1 ? parts[1] : "").split(separator: "&").prefix(8) {
            let pair = field.split(separator: "=", maxSplits: 1)
            if pair.count == 2 { fields[pair[0]] = pair[1] }
        }
        let id = String((fields["id"] ?? "").prefix(Self.maxIDLength))
        switch parts.first {
        case "/readyz": self = .ready
        case "/api/v1/echo": self = .echo(id: id)
        case "/api/v1/list":
            guard let blocks = fields["blocks"].flatMap({ Int($0) }), (1...Self.maxBlocks).contains(blocks) else { return nil }
            self = .list(id: id, blocks: blocks)
        case "/api/v1/watch":
            guard let from = fields["from"].flatMap({ UInt64($0) }), from < EventClock.maxEvent else { return nil }
            self = .watch(from: from)
        case "/api/v1/upload": self = .upload(id: id)
        default:
            guard let resource = parts.first.flatMap({ StandInCluster.Resource(rawValue: String($0)) }) else { return nil }
            let seconds: UInt16 = fields["timeoutSeconds"].flatMap { UInt16($0) } ?? .max
            self = .objects(resource, watchSeconds: fields["watch"] == nil ? nil : seconds)
        }
    }

    var uri: String {
        switch self {
        case .ready: "/readyz"
        case .echo(let id): "/api/v1/echo?id=\(id)"
        case .list(let id, let blocks): "/api/v1/list?id=\(id)&blocks=\(blocks)"
        case .watch(let from): "/api/v1/watch?from=\(from)"
        case .upload(let id): "/api/v1/upload?id=\(id)"
        case .objects(let resource, let seconds): resource.rawValue + (seconds.map { "?watch=true&timeoutSeconds=\($0)" } ?? "")
        }
    }
}

/// The events of all watches: event *n* happens at *n* × `interval` of CLOCK_MONOTONIC and is the *n*th slice of one pattern.
/// Every stand-in on a host therefore serves the same events without coordination.
struct EventClock: Sendable {
    static let pattern = Pattern(named: "watch")
    static let eventSize = 256
    /// Keeps offsets into the pattern far from overflow.
    static let maxEvent: UInt64 = 1 << 48

    let interval: TimeAmount

    func latest(at now: NIODeadline) -> UInt64 { now.uptimeNanoseconds / UInt64(max(1, self.interval.nanoseconds)) }

    func due(_ event: UInt64) -> NIODeadline { .uptimeNanoseconds(event &* UInt64(max(1, self.interval.nanoseconds))) }

    static func offset(of event: UInt64) -> UInt64 { event * UInt64(self.eventSize) }
}
