import AdminModel
import HTTPTypes
import Hummingbird
import Logging
import Support

/// Logs who has made a request on the admin socket, and what came of it.
struct AuditLog {
    /// The kernel's `loginuid` of a process that belongs to no login.
    private static let noLogin: UInt32 = .max

    let logger: Logger

    /// Serves the request only once its caller is known, so that nobody escapes the log by hanging up.
    /// - Parameter route: has placeholders, and so nothing that the caller has written.
    func record<Value>(_ request: Request, to route: String, serve: () async throws -> Value) async throws -> Value {
        var metadata: Logger.Metadata = try await Self.caller(of: request)
        let audit = AdminAudit()
        do {
            let value: Value = try await AdminAudit.$current.withValue(audit) { try await serve() }
            metadata["request"] = "\(request.uri.path)"
            metadata.merge(audit.fields.mapValues { .string($0) }) { own, _ in own }
            if !audit.isDryRun { self.logger.notice("admin request was carried out", metadata: metadata) }
            return value
        } catch {
            // The arguments and the reason are left out: what was refused may be a secret that was pasted in the wrong place.
            metadata["request"] = "\(route)"
            metadata["code"] = "\((error as? AdminError)?.status ?? (error is CancellationError ? 503 : 500))"
            if !audit.isDryRun { self.logger.notice("admin request failed", metadata: metadata) }
            throw error
        }
    }

    private static func caller(of request: Request) async throws -> Logger.Metadata {
        guard let caller = try await CallerSocket.current?.caller() else { throw AdminError(500, "the caller is unknown") }
        // The units' ProtectProc hides this file.
        let login: UInt32? = SmallFile.text(at: "/proc/\(caller.pid)/loginuid").flatMap { UInt32($0) }
        let reported: UInt32? = HTTPField.Name(AdminAudit.userHeader).flatMap { request.headers[$0] }.flatMap { UInt32($0) }
        var metadata: Logger.Metadata = ["uid": "\(caller.uid)", "pid": "\(caller.pid)"]
        if let login, login != Self.noLogin, login != caller.uid { metadata["login_uid"] = "\(login)" }
        if let reported, reported != caller.uid { metadata["reported_uid"] = "\(reported)" }
        return metadata
    }
}
