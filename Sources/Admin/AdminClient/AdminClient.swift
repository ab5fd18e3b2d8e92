import AdminModel
import AsyncHTTPClient
import Foundation
import Glibc
import NIOCore
import NIOHTTP1
import Support

/// A failed ``AdminClient`` request, with its exit code (sysexits.h).
package struct AdminClientError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
    /// 69: not running or not supported; 75: timeout; 77: permission denied; 70: malformed response.
    package let exitCode: Int32
    /// HTTP status of the answer, if there was one.
    package var status: Int?
}

/// Talks to the admin API of a daemon on its Unix socket.
package struct AdminClient: Sendable {
    package let socket: String
    /// For a whole request, except a drain with `wait`.
    package let timeout: Duration
    /// False if the machine has no configuration, so that there is no service to start.
    package var isSetUp: Bool = true

    /// `total` is the number of rows of a list that match the filter.
    package typealias Answer = (body: [UInt8], total: Int?)

    /// The stream list of a very busy server takes tens of megabytes.
    private static let maximumResponse = 256 * 1024 * 1024
    /// How long a daemon waits for its leader.
    private static let leaderTimeout = Duration.seconds(15)

    package init(socket: String, timeout: Duration = .seconds(20)) {
        self.socket = socket
        self.timeout = timeout
    }

    /// The first of `paths` that has a listener or denies access; otherwise the first.
    package static func firstAnswering(of paths: [String]) -> String? {
        paths.first { path in
            switch UnixSocket.probe(path) {
            case .live, .failed: true
            case .absent, .stale, .notASocket: false
            }
        } ?? paths.first
    }

    package func status() async throws -> DaemonStatus { try await get("/v1/status") }
    package func peers() async throws -> [PeerStatus] { try await get("/v1/peers") }
    package func paths() async throws -> [PathRow] { try await get("/v1/paths") }
    package func clients() async throws -> [ClientRow] { try await get("/v1/clients") }
    package func exposures() async throws -> [ExposureRow] { try await get("/v1/exposures") }
    package func streams() async throws -> [StreamRow] { try await get("/v1/streams") }
    package func routes() async throws -> [RouteRow] { try await get("/v1/routes") }

    package func openTest(target: String) async throws -> ActionResult {
        try await post("/v1/open-test", OpenTestRequest(target: target), timeout: timeout)
    }

    package func ping(worker: String?) async throws -> [PingProbe] {
        try await post("/v1/ping", PingRequest(worker: worker), timeout: timeout)
    }

    /// The daemon bounds the wait, and may dial a peer first.
    package func inquire(_ inquiry: Inquiry, of machine: String, as role: NodeRow.Role? = nil) async throws -> InquiryAnswer {
        try await post(
            "/v1/inquire", InquiryRequest(machine: machine, role: role, inquiry: inquiry), timeout: inquiry.timeout + .seconds(6))
    }

    package func tryOverlay() async throws -> OverlayTrial {
        try await post("/v1/try-overlay", [String: String](), timeout: .seconds(30))
    }

    package func announce(_ request: AnnounceRequest) async throws -> AnnounceResult {
        try await post("/v1/announce", request, timeout: timeout)
    }

    /// With `wait`, returns when the drain has finished. The daemon's `drain_timeout`, at most a day, bounds that.
    package func drain(wait: Bool) async throws -> ActionResult {
        try await post("/v1/drain", DrainRequest(wait: wait), timeout: wait ? .seconds(86_400) : timeout)
    }

    package func undrain() async throws -> ActionResult { try await post("/v1/undrain") }
    package func reload() async throws -> ActionResult { try await post("/v1/reload") }

    /// Returns just before the handoff. A changed start time shows that the new program is running.
    package func upgrade() async throws -> ActionResult { try await post("/v1/upgrade") }

    /// Waits for the new program to answer. The old one may drain for as long as it does.
    package func successor(of old: ProcessStatus) async throws -> ProcessStatus {
        var lastAnswer = ContinuousClock.now
        while ContinuousClock.now - lastAnswer < .seconds(30) {
            // The socket does not answer while the process is replaced.
            if let now = try? await status().process {
                if now.startedAt != old.startedAt { return now }
                lastAnswer = .now
            }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw AdminClientError(
            description: "the new program does not respond on this socket; check its log, and whether admin.socket has changed",
            exitCode: 69)
    }

    /// Only test builds support it; see ``AdminLifecycle``.
    package func injectFault(_ fault: String) async throws -> ActionResult {
        try await post("/v1/faults/\(fault.percentEncoded)")
    }

    /// See ``AdminLifecycle``.
    package func stop(_ request: StopRequest = StopRequest()) async throws -> ActionResult {
        try await post("/v1/stop", request, timeout: timeout)
    }

    package func evict(client: String) async throws -> ActionResult {
        try await post("/v1/clients/\(client.percentEncoded)/evict")
    }

    package func release(port: UInt16) async throws -> ActionResult { try await post("/v1/ports/\(port)/release") }

    package func move(client: String, to peer: String) async throws -> ActionResult {
        try await post("/v1/clients/\(client.percentEncoded)/move", MoveRequest(peer: peer), timeout: timeout)
    }

    /// The daemon waits up to 15 s for a leader to apply the change.
    package func administer(_ change: ClusterChange) async throws -> ActionResult {
        switch change {
        case .bootstrap: try await post("/v1/cluster/init")
        case .add(let name): try await post("/v1/cluster/add", ServerRequest(server: name), timeout: timeout)
        case .remove(let name): try await post("/v1/cluster/remove", ServerRequest(server: name), timeout: timeout)
        case .migrate(let engine): try await post("/v1/cluster/migrate", MigrateRequest(engine: engine), timeout: timeout)
        case .transfer(let name): try await post("/v1/cluster/transfer", ServerRequest(server: name), timeout: timeout)
        }
    }

    package func rotateSecret(force: Bool) async throws -> ActionResult {
        try await post("/v1/cluster/rotate-secret", RotateSecretRequest(force: force), timeout: .seconds(300))
    }

    package func settings() async throws -> SettingsDocument { try await get("/v1/settings") }

    package func apply(_ settings: SettingsDocument) async throws -> ActionResult {
        try await post("/v1/settings", settings, timeout: .seconds(300))
    }

    package func preview(_ settings: SettingsDocument) async throws -> ActionResult {
        try await post("/v1/settings/preview", settings, timeout: timeout)
    }

    package func enrolment() async throws -> EnrolmentList { try await get("/v1/enrolment") }

    package func invite(_ request: InviteRequest) async throws -> InviteResult {
        try await post("/v1/enrolment/invite", request, timeout: timeout + Self.leaderTimeout)
    }

    package func revoke(_ name: String, dryRun: Bool = false) async throws -> ActionResult {
        try await post("/v1/enrolment/revoke", RevokeRequest(name: name, dryRun: dryRun), timeout: timeout + Self.leaderTimeout)
    }

    package func remove(_ request: RemovalRequest) async throws -> RemovalResult {
        try await post("/v1/remove", request, timeout: .seconds(300))
    }

    package func readdress(_ request: ReaddressRequest) async throws -> ActionResult {
        try await post("/v1/enrolment/readdress", request, timeout: timeout + Self.leaderTimeout)
    }

    package func exportEnrolment() async throws -> EnrolmentBackup { try await post("/v1/enrolment/export") }

    /// Takes one write to the cluster for every 32 workers.
    package func importEnrolment(_ backup: EnrolmentBackup) async throws -> ActionResult {
        try await post("/v1/enrolment/import", backup, timeout: .seconds(3_600))
    }

    /// The unparsed body of a GET, for `--json` and `/metrics`.
    package func raw(_ path: String) async throws -> [UInt8] {
        try await request(path, .GET, body: nil, timeout: timeout).body
    }

    /// The unparsed rows of `/v1/<resource>` that `query` selects, and how many match its filter.
    package func list(_ resource: String, _ query: ListQuery) async throws -> Answer {
        guard query != ListQuery() else { return (try await raw("/v1/\(resource)"), nil) }
        let parameters =
            "filter=\(query.filter.percentEncoded)&offset=\(query.offset)" + (query.limit.map { "&limit=\($0)" } ?? "")
            + (query.after.map { "&after=\($0.percentEncoded)" } ?? "")
        return try await request("/v1/\(resource)?\(parameters)", .GET, body: nil, timeout: timeout)
    }

    /// `list` for `/v1/workers`. It asks for one page at a time, so that the timeout does not limit the size of the fleet.
    package func workers(_ query: ListQuery, pageSize: Int = 1_000) async throws -> Answer {
        struct Row: Decodable { var name: String }
        var pages: [ArraySlice<UInt8>] = []
        var wanted: Int = query.limit ?? .max
        var total: Int? = nil
        var next = ListQuery(filter: query.filter, offset: query.offset, limit: min(wanted, pageSize))
        while true {
            let page = try await list("workers", next)
            let rows: [Row] = try Self.decode(page.body)
            // The rows stay unparsed, because a newer daemon may send keys that this program does not know.
            let end = page.body.lastIndex(of: UInt8(ascii: "]"))
            if let end, !rows.isEmpty { pages.append(page.body[1..<end]) }
            wanted = wanted - rows.count
            total = total ?? page.total
            guard rows.count == pageSize, wanted > 0 else {
                return (Array("[".utf8) + Array(pages.joined(separator: ",".utf8)) + Array("]\n".utf8), total)
            }
            next = ListQuery(filter: query.filter, limit: min(wanted, pageSize))
            next.after = rows.last?.name
        }
    }

    private func get<Value: Decodable>(_ path: String) async throws -> Value {
        try Self.decode(await raw(path))
    }

    private func post<Value: Decodable>(_ path: String) async throws -> Value {
        try Self.decode(await request(path, .POST, body: nil, timeout: timeout).body)
    }

    private func post<Value: Decodable>(_ path: String, _ body: some Encodable, timeout: Duration) async throws -> Value {
        try Self.decode(await request(path, .POST, body: AdminJSON.encode(body), timeout: timeout).body)
    }

    private func request(_ path: String, _ method: HTTPMethod, body: [UInt8]?, timeout: Duration) async throws -> Answer {
        try checkSocket()
        let host = socket.percentEncoded
        var request = HTTPClientRequest(url: "http+unix://\(host)\(path)")
        request.method = method
        if method == .POST { request.headers.add(name: AdminAudit.userHeader, value: "\(CallingUser.id)") }
        if let body {
            request.headers.add(name: "content-type", value: "application/json")
            request.body = .bytes(ByteBuffer(bytes: body))
        }
        var configuration = HTTPClient.Configuration()
        configuration.connectionPool.retryConnectionEstablishment = false
        let http = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
        do {
            let answer = try await send(request, with: http, timeout: timeout)
            try await http.shutdown()
            return answer
        } catch {
            // The request's own error is the one to report.
            try? await http.shutdown()
            throw explain(error, timeout)
        }
    }

    private func send(_ request: HTTPClientRequest, with http: HTTPClient, timeout: Duration) async throws -> Answer {
        let response = try await http.execute(request, timeout: TimeAmount(timeout))
        let bytes = Array(try await response.body.collect(upTo: Self.maximumResponse).readableBytesView)
        if (200..<300).contains(response.status.code) {
            return (bytes, response.headers.first(name: ListQuery.totalHeader).flatMap { Int($0) })
        }
        throw Self.failure(status: Int(response.status.code), body: bytes)
    }

    static func failure(status code: Int, body bytes: [UInt8]) -> AdminClientError {
        let message =
            (try? AdminJSON.decode(ErrorBody.self, from: bytes))?.error ?? String(decoding: bytes.prefix(200), as: UTF8.self)
        return AdminClientError(
            description: PrintableText.lines(message.isEmpty ? "HTTP status \(code)" : message), exitCode: Self.exitCode(code),
            status: code)
    }

    /// A plain connect distinguishes failures that the HTTP client's errors do not.
    package func checkSocket() throws {
        switch UnixSocket.probe(socket) {
        case .live: return
        case .absent, .stale: throw notRunning()
        case .notASocket:
            throw AdminClientError(description: "\(PrintableText.clean(socket)) is not a socket; see --socket", exitCode: 69)
        case .failed(let code) where code == EACCES || code == EPERM:
            throw AdminClientError(
                description: "no permission to use \(PrintableText.clean(socket)); \(permissionRemedy)",
                exitCode: 77)
        case .failed(let code):
            throw AdminClientError(
                description: "cannot connect to \(PrintableText.clean(socket)): \(UnixSocket.text(code))", exitCode: 69)
        }
    }

    /// The directory may hide the socket, and has the same group.
    private var permissionRemedy: String {
        var status = stat()
        let directory = String(socket[..<(socket.lastIndex(of: "/") ?? socket.startIndex)])
        guard stat(socket, &status) == 0 || stat(directory, &status) == 0, status.st_gid != 0, status.st_mode & S_IRGRP != 0,
            let group = getgrgid(status.st_gid).map({ String(cString: $0.pointee.gr_name) })
        else { return "use sudo" }
        return "use sudo, or join the group \(group) (sudo usermod -aG \(group) $USER) and log in again"
    }

    private func notRunning() -> AdminClientError {
        let instance: Substring? = socket.wholeMatch(of: #//run/gotunnel-client-(.+)/client\.sock/#)?.output.1
        let unit: String = socket.hasSuffix("client.sock") ? "gotunnel-client" : "gotunnel-server"
        let absence = "no gotunnel-server or -client is listening at \(PrintableText.clean(socket))"
        let service: String = unit + (instance.map { "@\(PrintableText.clean($0))" } ?? "")
        return AdminClientError(
            description: isSetUp
                ? "\(absence); is it running? (systemctl status \(service))"
                : "this machine is not set up, and \(absence); run gotunnelctl init or join, or pass --socket", exitCode: 69)
    }

    private func explain(_ error: any Error, _ timeout: Duration) -> AdminClientError {
        switch error {
        case let error as AdminClientError: return error
        case let error as HTTPClientError where [.deadlineExceeded, .readTimeout, .connectTimeout].contains(error):
            return AdminClientError(
                description: "no response from \(PrintableText.clean(socket)) within \(timeout)", exitCode: 75)
        default:
            return AdminClientError(
                description: "\(PrintableText.clean(socket)): \(PrintableText.clean(String(describing: error)))", exitCode: 69)
        }
    }

    package static func decode<Value: Decodable>(_ bytes: [UInt8]) throws -> Value {
        do {
            return try AdminJSON.decode(from: bytes)
        } catch let error as OutdatedDaemon {
            throw error
        } catch {
            throw AdminClientError(
                description:
                    "unexpected response; is the daemon a different version than gotunnelctl (\(Version.current))?",
                exitCode: 70)
        }
    }

    private static func exitCode(_ status: Int) -> Int32 {
        switch status {
        case 400: 64
        case 403: 77
        case 422: 78
        case 500: 70
        case 503, 504: 75
        default: 69
        }
    }
}

extension String {
    private static let unescaped: CharacterSet = .alphanumerics.union(CharacterSet(charactersIn: "-._"))

    /// For a host, a path segment or a query value. Foundation fails only for invalid Unicode, which a `String` cannot hold.
    var percentEncoded: String { addingPercentEncoding(withAllowedCharacters: Self.unescaped) ?? "" }
}
