import Synchronization

/// What the log says of one request on the admin socket, besides who has made it. The code that serves the request adds to it.
package final class AdminAudit: Sendable {
    @TaskLocal package static var current: AdminAudit?

    /// The header in which a caller states the ID of the user behind it.
    package static let userHeader: String = "Gotunnel-Uid"

    private let notes = Mutex<[String: String]>([:])
    private let dryRun = Atomic<Bool>(false)

    package init() {}

    /// The keys are log fields.
    package var fields: [String: String] { self.notes.withLock { $0 } }
    package var isDryRun: Bool { self.dryRun.load(ordering: .relaxed) }

    package func note(_ field: String, _ value: String?) { self.notes.withLock { $0[field] = value } }

    package func note(_ request: any AuditedRequest) {
        for (field, value) in request.logFields { self.note(field, value) }
        self.dryRun.store(request.dryRun ?? false, ordering: .relaxed)
    }
}

/// A request's body that has something to tell the log. Nothing of any other body is logged.
package protocol AuditedRequest {
    var logFields: [String: String?] { get }
    var dryRun: Bool? { get }
}

extension AuditedRequest {
    package var dryRun: Bool? { nil }
}

extension InviteRequest: AuditedRequest {
    package var logFields: [String: String?] {
        ["name": self.name ?? "*", "role": self.controller ?? false ? "controller" : "worker"]
    }
}

extension RevokeRequest: AuditedRequest {
    package var logFields: [String: String?] { ["name": self.name] }
}

extension RemovalRequest: AuditedRequest {
    package var logFields: [String: String?] { ["name": self.name] }
}

extension ReaddressRequest: AuditedRequest {
    package var logFields: [String: String?] { ["name": self.name, "address": self.dial] }
}

extension AnnounceRequest: AuditedRequest {
    /// A front's URL may have a secret path.
    package var logFields: [String: String?] {
        ["addresses": self.addresses.map { $0.split(separator: "/").prefix(2).joined(separator: "//") }.joined(separator: ",")]
    }
}

extension MoveRequest: AuditedRequest {
    package var logFields: [String: String?] { ["peer": self.peer] }
}

extension ServerRequest: AuditedRequest {
    package var logFields: [String: String?] { ["server": self.server] }
}

extension MigrateRequest: AuditedRequest {
    package var logFields: [String: String?] { ["engine": self.engine] }
}
